#include "fs/host/job/membership.h"

#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"

#include <errno.h>
#include <stdlib.h>
#include <uthash.h>

#define PROCESS_READS 8 /* The cost of examining a process, without its threads and descriptors. */
#define LONG_TURNS    16u
#define LONG_THREADS  2048u

/* What a process's parent implies for its membership. */
enum descent {
    DESCENT_OTHER,  /* It needs the descriptor. */
    DESCENT_MEMBER, /* It needs the descriptor, or a start since the lock was requested. */
    DESCENT_NEW,    /* It has started since then, because its parent has. */
};

struct job_process {
    struct descriptors descriptors; /* Its `pid` is the hash key. */
    struct process_id id;           /* Set if the process is known to have run during the search. */
    struct id_list children;
    bool is_listed; /* `children` is valid. */
    /* The remaining fields belong to the job for which job_search.n_jobs is `last_job`. */
    uint64_t last_job;
    enum descent descent;
    bool is_queued, is_examined, is_member;
    /* It has only other opens, so its children have only those unless they are heirs. */
    bool is_excluded;
    UT_hash_handle hh;
};

static struct job_process *process_at(struct job_search *s, uint32_t pid)
{
    struct job_process *p;
    HASH_FIND(hh, s->processes, &pid, sizeof pid, p);
    if (p == NULL) {
        p = xcalloc(1, sizeof *p);
        p->descriptors.pid = pid;
        HASH_ADD(hh, s->processes, descriptors.pid, sizeof pid, p);
    }
    if (p->last_job != s->n_jobs) {
        p->last_job = s->n_jobs;
        p->descent = DESCENT_OTHER;
        p->is_queued = p->is_examined = p->is_member = p->is_excluded = false;
    }
    return p;
}

static struct job_process *find_running(struct job_search *s, struct process_id id)
{
    struct job_process *p = process_at(s, id.pid);
    if (id.pid == 0 || (!process_equal(p->id, id) && process_signal(id, 0, 0) == -ESRCH))
        return NULL;
    p->id = id;
    return p;
}

static void enqueue(struct job_search *s, uint32_t pid, enum descent descent)
{
    struct job_process *p = process_at(s, pid);
    if (p->is_queued && p->descent >= descent)
        return;
    p->is_queued = true;
    p->descent = descent;
    id_list_add(&s->queue, pid);
}

/* Return: false if the call must be repeated, so that the caller first learns of a long search. */
static bool queue_children(struct job_search *s, struct job_process *p)
{
    if (!p->is_member && (s->job->heirs == NULL || p->is_excluded))
        return true;
    if (!p->is_listed) {
        size_t n_threads = process_count_threads(p->descriptors.pid);
        s->budget -= (long)n_threads;
        if (n_threads > LONG_THREADS && !s->is_long) {
            s->is_long = true;
            return false;
        }
        (void)process_list_children(p->descriptors.pid, SIZE_MAX, &p->children);
    }
    p->is_listed = true;
    for (size_t i = 0; i < p->children.n; i++)
        enqueue(s, p->children.ids[i],
                !p->is_member               ? DESCENT_OTHER
                : p->descent == DESCENT_NEW ? DESCENT_NEW
                                            : DESCENT_MEMBER);
    return true;
}

static void add_member(struct job_search *s, struct job_process *p)
{
    if (p->id.pid == 0)
        p->id = process_seen_now(p->descriptors.pid);
    id_list_add(&s->members, p->id.pid);
    p->is_member = true;
}

/* Add a member that the lock itself names.  @p: may be NULL. */
static void add_root(struct job_search *s, struct job_process *p, bool is_holder)
{
    if (p == NULL || p->is_member)
        return;
    add_member(s, p);
    id_list_add(&s->queue, p->id.pid);
    if (is_holder) { /* It could otherwise react to the death of a child by starting the next one. */
        memmove(s->members.ids + 1, s->members.ids, (s->members.n - 1) * sizeof s->holder);
        s->holder = s->members.ids[0] = p->id.pid;
    }
}

/* Return true if the process's descriptors of the file all belong to other opens. */
static bool has_only_other_opens(const struct job_search *s, struct descriptors *d)
{
    const struct open_trace *t = open_trace_find(s->traces, s->job->handle);
    if (t == NULL || d->is_hidden)
        return false;
    /* Doubt spares a process only if it could cost a valid hold, and no holder is left to compare. */
    bool needs_proof = s->needs_proof || !s->job->is_lost_alone || s->holder != 0;
    /* The traces lack a close whose FLUSH the mount has not read. */
    return open_trace_excludes(t, d->pid, descriptors_count_opens(d, &s->job->file), needs_proof) &&
           !descriptors_are_closing(d);
}

/* A process can open the file between the loss and the search. */
static bool has_other_opens(const struct job_search *s)
{
    return s->job->has_other_opens ||
           open_trace_has_others(open_trace_find(s->traces, s->job->handle));
}

/* The result is valid only if some of the budget remains.  @sharer: a PID, or 0. */
static bool has_descriptor(struct job_search *s, struct job_process *p, uint32_t sharer)
{
    const struct lock_job *job = s->job;
    enum sharing sharing = has_other_opens(s) ? SHARING_UNKNOWN : SHARING_ALL;
    if (job->heirs == NULL || !descriptors_read(&p->descriptors, &s->budget) ||
        !descriptors_may_have(&p->descriptors, &job->file))
        return false;
    if (sharing == SHARING_UNKNOWN && sharer != 0) {
        struct descriptors *other = &process_at(s, sharer)->descriptors;
        if (!descriptors_read(other, &s->budget))
            return false;
        sharing = descriptors_compare(&p->descriptors, other, &job->file);
    }
    p->is_excluded = sharing == SHARING_UNKNOWN && has_only_other_opens(s, &p->descriptors);
    s->has_excluded |= p->is_excluded;
    return sharing != SHARING_NONE && !p->is_excluded;
}

static bool is_successor(struct job_search *s, uint32_t pid)
{
    for (unsigned i = 0; i < s->job->n_successors; i++) {
        if (s->job->successors[i].pid == pid)
            return find_running(s, s->job->successors[i]) != NULL;
    }
    return false;
}

/* Return: false if the call must be repeated in the next turn. */
static bool examine(struct job_search *s, struct job_process *p)
{
    if (p->is_member)
        return queue_children(s, p);
    if (is_successor(s, p->descriptors.pid))
        return true;
    /* The descriptors come first, because the start time is unknown during an exec. */
    bool is_member =
        p->descent == DESCENT_NEW || (!p->is_examined && has_descriptor(s, p, s->holder));
    if (s->budget <= 0)
        return false;
    if (!is_member && p->descent == DESCENT_MEMBER &&
        process_started_since(p->descriptors.pid, lock_job_origin(s->job))) {
        is_member = true;
        p->descent = DESCENT_NEW;
    }
    p->is_examined = true;
    if (is_member)
        add_member(s, p);
    return queue_children(s, p);
}

static bool examine_queue(struct job_search *s)
{
    for (; s->n_examined < s->queue.n; s->n_examined++) {
        if (s->budget <= 0 || !examine(s, process_at(s, s->queue.ids[s->n_examined])))
            return false;
        s->budget -= PROCESS_READS;
    }
    return true;
}

/* Return true if a lease must not pass to this ancestor, because its user may not signal it.  As a member,
 * such a service would never exit, and each worker that it starts would be killed. */
static bool is_foreign_service(const struct lock_job *lease, struct process_id ancestor)
{
    int r = process_signal(ancestor, lease->uid, 0);
    if (r != -EPERM && r != -EACCES)
        return false;
    LOG_WARN("not signaling the parent of a lost lease's holder: it belongs to another user, or "
             "/proc hides it",
             "pid=%u holder_uid=%u", ancestor.pid, lease->uid);
    return true;
}

/* Return the ancestor that holds the lock of an exited process, or NULL.  The members are the heirs. */
static struct job_process *find_ancestor(struct job_search *s)
{
    const struct lock_job *job = s->job;
    bool is_lease = job->n_holders > 0, is_passed = true;
    for (unsigned i = 1; i < s->n_eligible && !(is_lease && s->members.n > 0); i++) {
        struct job_process *p = find_running(s, job->successors[i]);
        /* A process that has failed since the loss is not a helper. */
        is_passed = is_passed && i < job->n_holders &&
                    process_end_of(job->successors[i - 1]) == PROCESS_ENDED_WELL;
        if (p == NULL)
            continue;
        if (is_passed && is_foreign_service(job, p->id))
            return NULL;
        bool holds = s->members.n == 0 && has_descriptor(s, p, 0);
        for (size_t k = 0; !holds && k < s->members.n; k++)
            holds = has_descriptor(s, p, s->members.ids[k]);
        if (is_passed || (holds && !p->descriptors.is_hidden))
            return p;
        /* The FLUSH that makes its children heirs may still wait for a daemon. */
        bool may_gain_heirs = job->heirs != NULL && !holds && p->descriptors.is_read &&
                              descriptors_are_closing(&p->descriptors);
        if (may_gain_heirs && !queue_children(s, p))
            s->budget = 0;
        /* Hidden descriptors are no evidence against a service such as cron(8) or sshd(8). */
        if (holds || is_lease)
            return !is_lease && process_job_of(p->id).session == job->origin.session ? p : NULL;
    }
    return NULL;
}

/* Return: false if the call must be repeated in the next turn. */
static bool examine_acquirer(struct job_search *s)
{
    const struct lock_job *job = s->job;
    struct job_process *p = find_running(s, job->successors[0]);
    if (p == NULL)
        return true;
    if (job->has_acquirer_closed && !descriptors_read(&p->descriptors, &s->budget))
        return false;
    if (!job->has_acquirer_closed || has_descriptor(s, p, 0)) {
        add_root(s, p, true);
        return true;
    }
    s->is_acquirer_exiting = p->descriptors.n == 0;
    const struct open_trace *t = open_trace_find(s->traces, job->handle);
    if (t != NULL && t->opener == p->id.pid)
        s->n_eligible = 1;  /* No ancestor can have inherited the descriptor. */
    p->is_excluded = false; /* The heirs omit the children of a process with many threads. */
    return queue_children(s, p);
}

void job_search_begin(struct job_search *s, const struct lock_job *job, unsigned n_eligible)
{
    s->job = job;
    s->n_jobs++;
    s->n_eligible = n_eligible;
    s->members.n = s->queue.n = s->n_examined = 0;
    s->holder = s->n_turns = 0;
    s->is_long = s->is_acquirer_exiting = s->has_excluded = s->needs_proof = false;
    s->budget -= PROCESS_READS;
    s->is_acquirer_known = job->n_successors == 0;
}

bool job_search_continue(struct job_search *s)
{
    const struct lock_job *job = s->job;
    s->is_long |= ++s->n_turns > LONG_TURNS;
    s->is_acquirer_known = s->is_acquirer_known || examine_acquirer(s);
    if (!s->is_acquirer_known)
        return false;
    for (size_t i = 0; job->heirs != NULL && i < job->heirs->n; i++)
        enqueue(s, job->heirs->ids[i], DESCENT_OTHER);
    if (!examine_queue(s))
        return false;
    struct job_process *ancestor = s->holder == 0 ? find_ancestor(s) : NULL;
    if (s->budget <= 0)
        return false;
    add_root(s, ancestor, true);
    if (!is_successor(s, job->keeper.pid))
        add_root(s, find_running(s, job->keeper), false);
    if (!examine_queue(s))
        return false;
    if (s->members.n > 0 || !s->has_excluded || s->needs_proof)
        return true;
    /* Some process has the open file.  It may be one of those, if a socket has passed the descriptor. */
    job_search_begin(s, job, s->n_eligible);
    s->needs_proof = true;
    return job_search_continue(s);
}

struct process_id
job_search_member(struct job_search *s, size_t index, struct job_origin *ret_since)
{
    const struct job_process *p = process_at(s, s->members.ids[index]);
    *ret_since = p->descent == DESCENT_NEW ? (struct job_origin){0} : lock_job_origin(s->job);
    return p->id;
}

void job_search_clear(struct job_search *s)
{
    struct job_process *p = s->processes, *next;
    HASH_CLEAR(hh, s->processes);
    for (; p != NULL; p = next) {
        next = p->hh.next;
        free(p->descriptors.list);
        free(p->descriptors.unread.ids);
        free(p->children.ids);
        free(p);
    }
    free(s->queue.ids);
    free(s->members.ids);
    *s = (struct job_search){.budget = s->budget, .traces = s->traces};
}

bool job_note_close(struct id_list *heirs, uint32_t tid, bool is_thorough)
{
    size_t n = heirs->n;
    if (tid != 0)
        (void)process_list_children(tid, is_thorough ? JOB_FEW_THREADS : 0, heirs);
    if (heirs->n == n)
        return false;
    if (n > 0)
        pid_list_compact(heirs);
    return true;
}
