#include "fs/state/lease/auto_renew.h"

#include "fs/host/saved/saved_fields.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* For a lock file, or with the mount option `autorenew`: the processes that may inherit a lease
 * when its holder exits. */
struct succession {
    /* Process group and session of the current or last holder, or of a daemonized process that kept
     * the file open after the holder exited. */
    struct process_job job;
    enum process_end end; /* How the last holder ended. */
    unsigned n;           /* Length of `successors`. */
    unsigned next;        /* Index of the next candidate in `successors`. */
    struct successor_process {
        struct process_id id;
        struct process_watch *watch; /* Holds a reference; NULL if it exited before a restore. */
        struct process_job job;      /* Recorded when the lease was acquired. */
    } successors[];                  /* The acquiring process, then its ancestors, nearest first. */
};

static void succession_free(struct succession *s)
{
    for (unsigned i = 0; s != NULL && i < s->n; i++)
        process_watch_unref(s->successors[i].watch);
    free(s);
}

/* ---- Processes ---- */

/* Return a reference to the watch of a process, or NULL if the process has exited. */
static struct process_watch *watch(const struct lease *h, struct process_id id)
{
    return process_watch_get(&h->table->watches, id, h->uid);
}

/* Detach the lease from the process that it is renewed for. */
static void detach(struct lease *h)
{
    struct process_watch *w = h->holder;
    if (w == NULL)
        return;
    h->holder = NULL;
    lease_changed(h);
    TAILQ_REMOVE(&w->leases, h, in_holder);
    process_watch_unref(w);
}

/* Renew the lease for the watched process.  Return: false if `w` is NULL or the process has exited.
 */
static bool attach(struct lease *h, struct process_watch *w)
{
    if (w == NULL || process_watch_has_exited(w))
        return false;
    process_watch_ref(w);
    detach(h);
    TAILQ_INSERT_TAIL(&w->leases, h, in_holder);
    h->holder = w;
    lease_changed(h);
    return true;
}

static bool attach_id(struct lease *h, struct process_id id)
{
    struct process_watch *w = watch(h, id);
    bool is_running = attach(h, w);
    process_watch_unref(w);
    return is_running;
}

/* ---- Inheritance ---- */

/* Return true if the lease is renewed only because of auto_renew_lock_file(). */
static bool is_lock_file(const struct lease *h)
{
    return h->succession != NULL && !h->table->keep_all;
}

/* Return true if a lock or a stopping job relies on a lease whose holder has exited. */
static bool is_needed(const struct lease *h)
{
    return lease_is_locked(h) || stopping_keeps(h->table->stopping, &h->job.mark);
}

static void end_lock_file(struct lease *h)
{
    auto_renew_stop(h);
    client_lease_keep(h->deadline, auto_renew_is_active(h));
}

/* Stop renewing a lease that no running process holds, and have the mount release it. */
static void release_unheld(struct lease *h)
{
    if (is_lock_file(h)) { /* It expires instead, so it never ends sooner than a plain lease. */
        end_lock_file(h);
        return;
    }
    if (h->succession != NULL || !h->is_unheld)
        h->holder_killed = h->succession != NULL && h->succession->end == PROCESS_KILLED;
    auto_renew_stop(h);
    h->is_unheld = true; /* Until the release is sent, so that a restarted daemon sends it. */
    lease_changed(h);
    client_lease_keep(h->deadline, true); /* A `keep` in this turn can still adopt the lease. */
    if (!is_needed(h))
        (void)lease_effect_add(h, LEASE_UNHELD);
}

bool auto_renew_give_up(struct lease *h)
{
    if (h->state == LEASE_ENDED || !h->is_unheld || is_needed(h))
        return false;
    h->is_unheld = false;
    lease_changed(h);
    return true;
}

/* Pass the lease to the nearest eligible ancestor, or release it, after its holder has exited and
 * its file is closed. An ancestor that has also exited is treated as if it had inherited the lease
 * first. */
static void pass_to_successor(struct lease *h)
{
    struct succession *s = h->succession;
    while (s->next < s->n) {
        const struct successor_process *successor = &s->successors[s->next++];
        if (!process_inherits(successor->job, s->job, s->end))
            break;
        s->job = successor->job;
        if (attach(h, successor->watch))
            return;
        s->end = successor->watch != NULL ? process_watch_end(successor->watch)
                                          : process_end_of(successor->id);
    }
    release_unheld(h);
}

void auto_renew_holder_exited(struct process_watch *w)
{
    enum process_end end = process_watch_end(w);
    struct lease *h;
    while ((h = TAILQ_FIRST(&w->leases)) != NULL) {
        detach(h);
        stopping_mark(h->table->stopping, &h->job.mark, w->id.pid);
        if (h->succession != NULL)
            h->succession->end = end;
        if (h->succession == NULL)
            release_unheld(h);
        else if (!h->is_open)
            pass_to_successor(h);
    }
}

/* ---- Interface ---- */

static int refuse(uid_t uid, uint32_t pid, int error)
{
    if (error == -EDQUOT)
        LOG_WARN_LIMITED("lease refused: the user has exhausted its share of the descriptors that "
                         "watch lease holders; raise the mount's descriptor limit (LimitNOFILE=)",
                         "uid=%u pid=%u limit=%u", uid, pid, process_descriptor_limit());
    else
        LOG_WARN_LIMITED("lease refused: cannot inspect the calling process; check the mount's "
                         "descriptor and memory limits and its access to /proc",
                         "uid=%u pid=%u error=\"%s\"", uid, pid, strerror(-error));
    return -ENOSPC;
}

int auto_renew_admit(
    struct lease_table *t, uid_t uid, uint32_t tid, bool is_renewed, struct lineage *ret_lineage)
{
    int r = process_identify(t->processes, tid, ret_lineage);
    ret_lineage->origin = job_origin_now(tid);
    if (r == -EACCES && !t->keep_all)
        /* /proc hides the caller: allow the lease, and let the mount option `unseen=` decide who
         * may renew or release it. */
        return 0;
    if (r == 0 && (t->keep_all || is_renewed))
        r = process_watches_admit(&t->watches, uid, ret_lineage->ids, ret_lineage->n_successors);
    return r < 0 ? refuse(uid, tid, r) : 0;
}

int auto_renew_for_process(struct lease *h, struct process_id process)
{
    bool is_kept = auto_renew_is_active(h);
    int r = process_watches_admit(&h->table->watches, h->uid, &process, 1);
    if (r < 0)
        return refuse(h->uid, process.pid, r);
    if (!attach_id(h, process))
        return -ESRCH;
    succession_free(h->succession);
    h->succession = NULL;
    h->is_unheld = false;
    h->kept_boot_ns = clock_boot_ns(clock_system());
    lease_changed(h);
    if (!is_kept)
        client_lease_keep(h->deadline, true);
    return 0;
}

void auto_renew_start(struct lease *h)
{
    struct succession *s = xcalloc(1, sizeof *s + h->n_successors * sizeof s->successors[0]);
    h->succession = s;
    for (unsigned i = 0; i < h->n_successors; i++) {
        struct process_watch *w = watch(h, h->successors[i]);
        if (w != NULL)
            s->successors[s->n++] =
                (struct successor_process){h->successors[i], w, process_job_of(h->successors[i])};
    }
    /* Renew for the first of these processes that still runs. That is normally the acquiring
     * process, which waits for the reply. A hard link, however, copies the process list of the
     * original lease, whose processes may have exited. */
    while (s->next < s->n) {
        const struct successor_process *successor = &s->successors[s->next++];
        s->job = successor->job;
        if (attach(h, successor->watch))
            return;
    }
    auto_renew_stop(h);
}

void auto_renew_lock_file(struct lease *h)
{
    if (h->state != LEASE_LIVE || h->use != LEASE_UNPINNED || auto_renew_is_active(h))
        return;
    auto_renew_start(h);
    client_lease_keep(h->deadline, auto_renew_is_active(h));
}

void auto_renew_end_lock_file(struct lease *h)
{
    if (is_lock_file(h))
        end_lock_file(h);
    if (h->lock_delay_ms != 0 && h->table->margin.grace_ms != 0)
        (void)lease_effect_add(h, LEASE_PLAIN);
}

void auto_renew_pinned(struct lease *h)
{
    if (h->table->has_commands)
        leases_pin(h);
    auto_renew_end_lock_file(h);
}

bool auto_renew_is_active(const struct lease *h)
{
    return h->holder != NULL || h->succession != NULL || h->is_unheld || lease_is_locked(h);
}

bool auto_renew_is_kept(const struct lease *h)
{
    bool has_job = h->holder != NULL || h->succession != NULL || h->is_unheld;
    return h->state != LEASE_ENDED && has_job && !is_lock_file(h);
}

void auto_renew_lock_changed(struct lease *h)
{
    lease_changed(h);
    if (h->state == LEASE_ENDED || h->holder != NULL || h->succession != NULL)
        return;
    if (h->is_unheld && !lease_is_locked(h))
        release_unheld(h);
    else
        client_lease_keep(h->deadline, lease_is_locked(h));
}

void auto_renew_stop(struct lease *h)
{
    detach(h);
    succession_free(h->succession);
    h->succession = NULL;
    lease_changed(h);
}

void lease_file_opened(struct lease *h)
{
    h->is_open = true;
}

void lease_file_closing(struct lease *h, uint32_t tid)
{
    struct succession *s = h->succession;
    if (s == NULL || (h->holder != NULL && !process_watch_has_exited(h->holder)))
        return;
    struct process_job job = process_job_of((struct process_id){.pid = tid});
    if (tid != 0 && job.session != s->successors[0].job.session)
        s->job = job;
    lease_changed(h);
}

void lease_file_closed(struct lease *h)
{
    h->is_open = false;
    if (h->succession != NULL && h->holder == NULL)
        pass_to_successor(h);
}

/* ---- Saving and restoring ---- */

void auto_renew_fill(const struct lease *h, struct auto_renew_record *r, Saved__Lease *out)
{
    const struct succession *s = h->succession;
    if (h->holder != NULL) {
        r->holder = saved_process(h->holder->id);
        out->keeper = &r->holder;
    }
    if (s == NULL)
        return;
    out->has_succession = true;
    out->job_group = s->job.group;
    out->job_session = s->job.session;
    out->end = (uint32_t)s->end;
    out->next = s->next;
    for (unsigned i = 0; i < s->n; i++) {
        r->processes[i] = saved_process(s->successors[i].id);
        r->successors[i] = (Saved__Successor)SAVED__SUCCESSOR__INIT;
        r->successors[i].process = &r->processes[i];
        r->successors[i].group = s->successors[i].job.group;
        r->successors[i].session = s->successors[i].job.session;
        r->list[i] = &r->successors[i];
    }
    out->successors = r->list;
    out->n_successors = s->n;
}

static struct succession *succession_restore(const struct lease *h, const Saved__Lease *record)
{
    unsigned n = record->n_successors < LINEAGE_MAX ? (unsigned)record->n_successors : LINEAGE_MAX;
    struct succession *s = xcalloc(1, sizeof *s + n * sizeof s->successors[0]);
    s->job = (struct process_job){record->job_group, record->job_session};
    s->end = record->end <= PROCESS_KILLED ? (enum process_end)record->end : PROCESS_KILLED;
    s->n = n;
    s->next = record->next < n ? record->next : n;
    for (unsigned i = 0; i < n; i++) {
        const Saved__Successor *successor = record->successors[i];
        struct process_id id = saved_process_id(successor->process);
        s->successors[i] =
            (struct successor_process){id, watch(h, id), {successor->group, successor->session}};
    }
    return s;
}

void auto_renew_restore(struct lease *h, const Saved__Lease *record)
{
    struct process_id id = saved_process_id(record->keeper);
    h->holder_exited = id.pid != 0 && !attach_id(h, id);
    if (h->holder_exited)
        stopping_mark(h->table->stopping, &h->job.mark, id.pid);
    if (record->has_succession)
        h->succession = succession_restore(h, record);
    if (h->holder_exited && h->succession != NULL)
        h->succession->end = process_end_of(id);
    lease_changed(h);
    client_lease_keep(h->deadline, auto_renew_is_active(h));
}

void auto_renew_restored(struct lease *h)
{
    bool ended = h->holder_exited || h->is_unheld;
    h->holder_exited = false;
    if (h->holder != NULL)
        return;
    if (h->succession != NULL && !h->is_open)
        pass_to_successor(h);
    else if (h->succession == NULL && ended)
        release_unheld(h);
}
