#include "fs/sys/job.h"

#include "fs/sys/signaled.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/log.h"
#include "raftstore/base/proc.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <uthash.h>

/* Members are collected before any is signaled, because a signaled process may close its descriptors,
 * orphan its children, or start commands that clean up.  In an urgent search, these limits bound the delay. */
#define DESCRIPTORS_MAX 8192u
#define THREADS_MAX     2048u
#define FEW_THREADS     64u /* The children of this many threads can be listed at no notable cost. */
#define ROUNDS_MAX      16u /* Searches for children that were forked just before a signal. */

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
    bool is_listed;  /* `children` is valid. */
    bool is_visited; /* visit() has been called. */
    bool is_permitted;
    bool is_tracked;
    uint32_t tracked_name; /* lock_job_name() at the latest call of job_search.track. */
    /* The remaining fields belong to the job for which job_search.n_jobs is `last_job`. */
    uint64_t last_job;
    enum descent descent;
    bool is_queued, is_examined, is_member, is_recorded;
    UT_hash_handle hh;
};

/* The search for one job. */
struct job_walk {
    struct job_search *search;
    const struct lock_job *job;
    struct job_origin origin;
    struct job_process *holder; /* May be NULL. */
    struct id_list queue;       /* Candidates. */
    struct id_list members;
    size_t n_examined, n_visited; /* Progress in those lists. */
    size_t n_descriptors;         /* An upper bound of the descriptors that were read. */
    bool has_permitted;           /* The user may signal one of the members. */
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
        p->is_queued = p->is_examined = p->is_member = p->is_recorded = false;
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

static void enqueue(struct job_walk *w, uint32_t pid, enum descent descent)
{
    struct job_process *p = process_at(w->search, pid);
    if (p->is_queued && p->descent >= descent)
        return;
    p->is_queued = true;
    p->descent = descent;
    id_list_add(&w->queue, pid);
}

static void queue_children(struct job_walk *w, struct job_process *p)
{
    if (!p->is_member && w->job->heirs == NULL)
        return;
    if (!p->is_listed)
        (void)process_list_children(p->descriptors.pid, SIZE_MAX, &p->children);
    p->is_listed = true;
    for (size_t i = 0; i < p->children.n; i++)
        enqueue(w, p->children.ids[i],
                !p->is_member               ? DESCENT_OTHER
                : p->descent == DESCENT_NEW ? DESCENT_NEW
                                            : DESCENT_MEMBER);
}

static void visit(struct job_walk *w, struct job_process *p)
{
    const struct job_search *s = w->search;
    uint32_t pid = p->id.pid;
    p->is_visited = true;
    if (s->visit == NULL)
        return;
    int r = process_signal(p->id, w->job->uid, 0);
    p->is_permitted = r != -EPERM && r != -EACCES && r != -ESRCH;
    if (r == -ESRCH)
        return;
    if (!p->is_permitted && s->signal != 0 && (s->signal != SIGKILL || !signaled_has(p->id)))
        LOG_WARN("not signaling a process about a lost lock: it belongs to another user, or /proc "
                 "hides it",
                 "pid=%u holder_uid=%u", pid, w->job->uid);
    if (s->signal != 0)
        signaled_add(p->id);
    if (!p->is_permitted)
        return;
    /* The process has kept running since its children were listed, and the signal may orphan them. */
    bool lists_again = s->signal != 0 && p->is_listed && process_count_threads(pid) <= FEW_THREADS;
    if (lists_again)
        (void)process_list_children(pid, SIZE_MAX, &p->children);
    s->visit(s->arg, p->id, w->job->uid);
    if (s->signal == SIGKILL || s->signal == SIGSTOP)
        (void)process_list_children(pid, lists_again ? FEW_THREADS : 0, &p->children);
}

/* SIGSTOP orphans no process, and its job may continue with the same lock. */
static void record_members(struct job_walk *w)
{
    if (w->job->token == 0 || w->search->signal == 0 || w->search->signal == SIGSTOP)
        return;
    for (size_t i = w->n_visited; i < w->members.n; i++) {
        struct job_process *p = process_at(w->search, w->members.ids[i]);
        if (!p->is_recorded)
            signaled_add_member(w->job->token, lock_job_name(w->job), p->id);
        p->is_recorded = true;
    }
}

static void visit_members(struct job_walk *w)
{
    const struct job_search *s = w->search;
    record_members(w);
    /* The holder comes first, or it could react to the death of a child by starting the next one. */
    if (w->holder != NULL && !w->holder->is_visited)
        visit(w, w->holder);
    while (w->n_visited < w->members.n) {
        struct job_process *p = process_at(w->search, w->members.ids[w->n_visited++]);
        if (!p->is_visited)
            visit(w, p);
        w->has_permitted |= p->is_permitted;
        if (s->track != NULL && (!p->is_tracked || p->tracked_name != lock_job_name(w->job)))
            s->track(s->arg, p->id, w->job);
        p->is_tracked = true;
        p->tracked_name = lock_job_name(w->job);
    }
}

static void add(struct job_walk *w, struct job_process *p, bool is_member)
{
    if (is_member && p->id.pid == 0)
        p->id = process_seen_now(p->descriptors.pid);
    if (is_member && !p->is_member)
        id_list_add(&w->members, p->id.pid);
    p->is_member |= is_member;
    p->is_examined = true;
    if (w->search->is_urgent && !p->is_listed &&
        process_count_threads(p->descriptors.pid) > THREADS_MAX)
        visit_members(w);
    queue_children(w, p);
}

static struct descriptors *descriptors_of(struct job_walk *w, struct job_process *p)
{
    if (w->search->is_urgent && !p->descriptors.is_read)
        w->n_descriptors += process_descriptor_slots(p->descriptors.pid);
    if (w->n_descriptors > DESCRIPTORS_MAX)
        visit_members(w);
    return &p->descriptors;
}

static bool has_descriptor(struct job_walk *w, struct job_process *p, struct job_process *sharer)
{
    const struct lock_job *job = w->job;
    if (job->heirs == NULL || !descriptors_may_have(descriptors_of(w, p), &job->file))
        return false;
    return !job->has_other_opens || sharer == NULL ||
           !descriptors_differ(&p->descriptors, descriptors_of(w, sharer), &job->file);
}

static bool is_successor(const struct lock_job *job, uint32_t pid, struct job_search *s)
{
    for (unsigned i = 0; i < job->n_successors; i++) {
        if (job->successors[i].pid == pid)
            return find_running(s, job->successors[i]) != NULL;
    }
    return false;
}

static void examine(struct job_walk *w, struct job_process *p)
{
    if (p->is_member || is_successor(w->job, p->descriptors.pid, w->search))
        return;
    /* The descriptors come first, because the start time is unknown during an exec. */
    bool is_member =
        p->descent == DESCENT_NEW || (!p->is_examined && has_descriptor(w, p, w->holder));
    if (!is_member && p->descent == DESCENT_MEMBER &&
        process_started_since(p->descriptors.pid, w->origin)) {
        is_member = true;
        p->descent = DESCENT_NEW;
    }
    if (is_member || !p->is_examined)
        add(w, p, is_member);
}

static void examine_queue(struct job_walk *w)
{
    while (w->n_examined < w->queue.n)
        examine(w, process_at(w->search, w->queue.ids[w->n_examined++]));
}

/* An ancestor in another session is a service such as cron(8) or sshd(8). */
static bool is_in_session(const struct lock_job *job, unsigned index)
{
    struct process_id ancestor = job->successors[index];
    if (index < job->origin.n_in_session)
        return true;
    uint32_t session = process_job_of(ancestor).session;
    return job->origin.ticks != 0 ? session == job->origin.session : session != ancestor.pid;
}

/* Return the ancestor that holds the lock of an exited process, or NULL.  The members are the heirs. */
static struct job_process *find_ancestor(struct job_walk *w)
{
    const struct lock_job *job = w->job;
    if (job->n_successors == 0 || (job->is_lease && w->members.n > 0))
        return NULL;
    for (unsigned i = 1; i < job->n_successors && !signaled_has(job->successors[i - 1]); i++) {
        struct job_process *p = find_running(w->search, job->successors[i]);
        if (p == NULL)
            continue;
        bool holds = w->members.n == 0 && has_descriptor(w, p, NULL);
        for (size_t k = 0; !holds && k < w->members.n; k++)
            holds = has_descriptor(w, p, process_at(w->search, w->members.ids[k]));
        /* Hidden descriptors are no evidence against a service. */
        if (holds && !p->descriptors.is_hidden)
            return p;
        if (holds || job->is_lease || job->heirs == NULL)
            return is_in_session(job, i) ? p : NULL;
    }
    return NULL;
}

static void add_recorded(struct job_walk *w)
{
    struct process_id id;
    for (size_t at = 0;
         (id = signaled_next_member(w->job->token, lock_job_name(w->job), &at)).pid != 0;) {
        struct job_process *p = find_running(w->search, id);
        if (p == NULL)
            continue;
        p->is_recorded = true;
        if (!p->is_member)
            add(w, p, true);
    }
}

static void collect(struct job_walk *w)
{
    const struct lock_job *job = w->job;
    w->holder = job->n_successors > 0 ? find_running(w->search, job->successors[0]) : NULL;
    if (w->holder != NULL)
        add(w, w->holder, true);
    for (size_t i = 0; job->heirs != NULL && i < job->heirs->pids.n; i++)
        enqueue(w, job->heirs->pids.ids[i], DESCENT_OTHER);
    examine_queue(w);
    if (w->holder == NULL && (w->holder = find_ancestor(w)) != NULL)
        add(w, w->holder, true);
    struct job_process *keeper = find_running(w->search, job->keeper);
    if (keeper != NULL && !is_successor(job, job->keeper.pid, w->search))
        add(w, keeper, true);
    add_recorded(w);
    examine_queue(w);
}

static int compare_ids(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;
    return (x > y) - (x < y);
}

/* Remove duplicates and the processes that no longer exist. */
static void compact(struct id_list *l)
{
    size_t n = 0;
    if (l->n > 0)
        qsort(l->ids, l->n, sizeof l->ids[0], compare_ids);
    for (size_t i = 0; i < l->n; i++) {
        if ((n == 0 || l->ids[n - 1] != l->ids[i]) && process_has_thread(l->ids[i], l->ids[i]))
            l->ids[n++] = l->ids[i];
    }
    l->n = n;
}

/* Let a later search find the members, and none of their ancestors, from the heirs alone. */
static void update_heirs(const struct job_walk *w, struct id_list *heirs)
{
    size_t n = 0;
    for (size_t i = 0; i < heirs->n; i++) {
        if (!is_successor(w->job, heirs->ids[i], w->search))
            heirs->ids[n++] = heirs->ids[i];
    }
    heirs->n = n;
    for (size_t i = 0; i < w->members.n; i++)
        id_list_add(heirs, w->members.ids[i]);
    compact(heirs);
}

bool job_search_add(struct job_search *s, const struct lock_job *job)
{
    struct job_walk w = {.search = s, .job = job, .origin = job->origin};
    if (w.origin.ticks == 0) /* The request cannot be older than the process that made it. */
        w.origin.ticks = job->n_successors > 0 ? job->successors[0].start : UINT64_MAX;
    s->n_jobs++;
    collect(&w);
    for (size_t round = 0, i = 0; round < ROUNDS_MAX && i < w.members.n; round++) {
        visit_members(&w);
        for (; i < w.members.n; i++)
            queue_children(&w, process_at(s, w.members.ids[i]));
        examine_queue(&w);
    }
    visit_members(&w);
    /* The heirs stand for their exited parent, whose other locks must not pass to its ancestors. */
    if (s->signal != 0 && w.has_permitted && w.holder == NULL && job->n_successors > 0)
        signaled_add(job->successors[0]);
    if (job->heirs != NULL)
        update_heirs(&w, &job->heirs->pids);
    free(w.queue.ids);
    free(w.members.ids);
    return w.has_permitted;
}

void job_search_end(struct job_search *s)
{
    struct job_process *p = s->processes, *next;
    HASH_CLEAR(hh, s->processes);
    for (; p != NULL; p = next) {
        next = p->hh.next;
        free(p->descriptors.list);
        free(p->children.ids);
        free(p);
    }
}

bool job_note_close(struct heirs *heirs, uint32_t tid, bool is_thorough)
{
    size_t n = heirs->pids.n;
    if (tid == 0)
        return false;
    (void)process_list_children(tid, is_thorough ? FEW_THREADS : 0, &heirs->pids);
    if (heirs->pids.n == n)
        return false;
    if (n > 0)
        compact(&heirs->pids);
    return true;
}

uint64_t job_fork_stamp(void)
{
    uint64_t pid = proc_last_pid();
    /* PIDs are reused, so the stamp also changes every second. */
    return pid != 0 ? pid << 32 | clock_mono_ns(clock_system()) / NS_PER_S : 0;
}
