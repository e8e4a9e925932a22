#include "fs/core/mount_record.h"

#include "fs/core/fs.h"
#include "fs/sys/signaled.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/proc.h"
#include "raftstore/base/version.h"
#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define AHEAD 4096u

static void pack(const struct saved *s, struct buf *out)
{
    const struct mount_record *life =
        (const struct mount_record *)s; /* `saved` is the first member. */
    Saved__Mount m = SAVED__MOUNT__INIT;
    m.version = (char *)(uintptr_t)version_text();
    m.began_boot_ns = life->began_boot_ns;
    m.restarts = life->n_restarts;
    m.init = pack_binary(buf_bytes(&life->init));
    m.nonce = life->fs->namer.nonce;
    m.lockers = life->counters[MOUNT_RECORD_LOCKERS].ahead;
    m.free_locks = life->counters[MOUNT_RECORD_FREE_LOCKS].ahead;
    m.had_session = life->fs->had_session;
    m.loss_unique = life->loss_unique;
    m.device = life->device;
    if (life->signaled != NULL) {
        m.signaled_pids = life->signaled->pids;
        m.signaled_starts = life->signaled->starts;
        m.n_signaled_pids = m.n_signaled_starts = life->signaled->n;
    }
    m.socket_key = (char *)(uintptr_t)life->socket_key;
    m.notifiers = (uint32_t *)(uintptr_t)life->notifiers;
    while (m.n_notifiers < MOUNT_RECORD_NOTIFIERS && life->notifiers[m.n_notifiers] != 0)
        m.n_notifiers++;
    pack_add(out, &m.base);
}

static const struct saved_type type = {.kind = SAVED_MOUNT, .pack = pack};

void mount_record_begin(struct fs *fs)
{
    fs->life = (struct mount_record){
        .fs = fs, .began_boot_ns = clock_boot_ns(clock_system()), .pid = getppid()};
    fs->life.counters[MOUNT_RECORD_LOCKERS].now = &fs->n_lock_owners_made;
    fs->life.counters[MOUNT_RECORD_FREE_LOCKS].now = &fs->inodes.n_free_made;
    saved_begin(&fs->saved, &fs->life.saved, &type, 0);
}

void mount_record_deinit(struct fs *fs)
{
    buf_deinit(&fs->life.init);
    free(fs->life.signaled);
}

void mount_record_check(struct fs *fs)
{
    for (int i = 0; i < MOUNT_RECORD_COUNTERS; i++) {
        uint64_t now = *fs->life.counters[i].now;
        if (now < fs->life.counters[i].ahead)
            continue;
        fs->life.counters[i].ahead = now + AHEAD;
        saved_changed(&fs->saved, &fs->life.saved);
    }
}

void mount_record_set_notifier(struct fs *fs, pid_t thread_id)
{
    uint32_t *list = fs->life.notifiers;
    if (list[0] == (uint32_t)thread_id)
        return;
    memmove(list + 1, list, (MOUNT_RECORD_NOTIFIERS - 1) * sizeof list[0]);
    list[0] = (uint32_t)thread_id;
    saved_changed(&fs->saved, &fs->life.saved);
}

/* Return whether a thread has SIGKILL pending.  This distinguishes a dead daemon's thread from a
 * process that has reused its ID. */
static bool is_killed(pid_t thread_id)
{
    return (proc_status_number((uint32_t)thread_id, "SigPnd", 16, 0) >> (SIGKILL - 1) & 1) != 0;
}

bool mount_record_had_notifier(const struct fs *fs, pid_t thread_id)
{
    for (size_t i = 0; i < MOUNT_RECORD_NOTIFIERS && fs->life.notifiers[i] != 0; i++)
        if (fs->life.notifiers[i] == (uint32_t)thread_id)
            return is_killed(thread_id);
    return false;
}

void mount_record_note_loss(struct fs *fs)
{
    fs->life.loss_unique = fs->newest_unique;
    saved_changed(&fs->saved, &fs->life.saved);
}

void mount_record_note_signals(struct fs *fs)
{
    if (fs->life.signaled == NULL)
        fs->life.signaled = xmalloc(sizeof *fs->life.signaled);
    signaled_copy(fs->life.signaled);
    saved_changed(&fs->saved, &fs->life.saved);
}

void mount_record_set_device(struct fs *fs, uint64_t device)
{
    fs->life.device = device;
    saved_changed(&fs->saved, &fs->life.saved);
}

void mount_record_set_init(struct fs *fs, struct bytes message)
{
    fs->life.init.size = 0;
    buf_add(&fs->life.init, message.data, message.size);
    saved_changed(&fs->saved, &fs->life.saved);
}

static void set(struct fs *fs, uint64_t place, const Saved__Mount *m)
{
    struct mount_record *life = &fs->life;
    life->began_boot_ns = m->began_boot_ns;
    life->n_restarts = m->restarts + 1;
    life->loss_unique = fs->newest_unique = m->loss_unique;
    buf_add(&life->init, m->init.data, m->init.len);
    fs->namer.nonce = m->nonce;
    fs->n_lock_owners_made = m->lockers;
    fs->inodes.n_free_made = m->free_locks;
    fs->had_session = m->had_session;
    (void)snprintf(life->socket_key, sizeof life->socket_key, "%s", m->socket_key);
    for (size_t i = 0; i < m->n_notifiers && i < MOUNT_RECORD_NOTIFIERS; i++)
        life->notifiers[i] = m->notifiers[i];
    life->device = m->device;
    life->saved.place = place;
    mount_record_note_signals(fs); /* The supervisor has restored the list. */
}

int mount_record_restore(struct fs *fs)
{
    struct arena arena;
    struct record r = {0};
    const Saved__Mount *found = NULL;
    bool good = true;
    arena_init(&arena);
    while (good && records_next(fs->saved.records, r.place, &r)) {
        if (r.kind != SAVED_MOUNT)
            continue;
        const Saved__Mount *m =
            (const Saved__Mount *)pack_parse(&arena, &saved__mount__descriptor, r.content);
        good = m != NULL && m->init.len > 0 && found == NULL;
        if (good)
            set(fs, r.place, m);
        found = m;
    }
    arena_deinit(&arena);
    return good && found != NULL ? 0 : -EBADMSG;
}
