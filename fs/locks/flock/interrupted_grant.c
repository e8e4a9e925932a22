/* Delays the refusal of a non-blocking lock while the conflicting hold belongs to an interrupted wait.
 *
 * The cluster can grant a wait between its EINTR and the repeated call (STEP_AWAIT_RESTART).  A repeated
 * call keeps its turn, but an abandoned one must hold nothing.  The mount knows which case applies within
 * FLOCK_RESTART_WAIT_MS, so a rival's result waits until then. */
#include "fs/locks/flock/request_internal.h"

#include "raftstore/base/clock.h"

#include <stdlib.h>

/* Rivals are rare and wait briefly.  A timer also keeps their callbacks out of the holder's transitions. */
#define POLL_NS NS_PER_MS

struct grant_rival {
    struct fs *fs;
    struct buf holder; /* The text of the lock owner that has the grant. */
    void (*on_settled)(struct fs *fs, void *arg);
    void *arg;
    struct boot_timer timer;
    LIST_ENTRY(grant_rival) link;
};

static bool has_interrupted_grant(const struct fs *fs, struct bytes holder)
{
    const struct lock_owner *l = fs->closed ? NULL : lock_owner_with_text(fs, holder);
    const struct lock_request *r = l != NULL && l->n_orphans > 0 ? TAILQ_FIRST(&l->requests) : NULL;
    while (r != NULL && r->step != STEP_AWAIT_RESTART)
        r = TAILQ_NEXT(r, link);
    return r != NULL;
}

static void schedule(struct grant_rival *rival)
{
    boot_timer_set(client_timers(rival->fs->client), &rival->timer,
                   clock_boot_ns(clock_system()) + POLL_NS);
}

static void settle(struct grant_rival *rival)
{
    boot_timer_stop(client_timers(rival->fs->client), &rival->timer);
    LIST_REMOVE(rival, link);
    rival->on_settled(rival->fs, rival->arg);
    buf_deinit(&rival->holder);
    free(rival);
}

static void on_timer(struct boot_timer *timer)
{
    struct grant_rival *rival = timer->arg;
    if (has_interrupted_grant(rival->fs, buf_bytes(&rival->holder)))
        schedule(rival);
    else
        settle(rival);
}

bool interrupted_grant_await(struct fs *fs,
                             struct bytes holder,
                             void (*on_settled)(struct fs *fs, void *arg),
                             void *arg)
{
    if (!has_interrupted_grant(fs, holder))
        return false;
    struct grant_rival *rival = xmalloc(sizeof *rival);
    *rival = (struct grant_rival){
        .fs = fs, .on_settled = on_settled, .arg = arg, .timer = {.cb = on_timer, .arg = rival}};
    buf_add(&rival->holder, holder.data, holder.size);
    LIST_INSERT_HEAD(&fs->flock->grant_rivals, rival, link);
    schedule(rival);
    return true;
}

void interrupted_grant_close(struct fs *fs)
{
    struct grant_rival *rival, *next;
    LIST_FOREACH_SAFE(rival, &fs->flock->grant_rivals, link, next) {
        settle(rival);
    }
}
