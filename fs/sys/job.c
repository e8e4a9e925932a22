#include "fs/sys/job.h"

#include "fs/sys/signaled.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/log.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <uthash.h>

/* Members are collected before any is signaled, because a signaled process may close its descriptors,
 * orphan its children, or start commands that clean up.  These limits bound the resulting delay. */
#define DESCRIPTORS_MAX 2048u
#define THREADS_MAX     64u
#define ROUNDS_MAX      16u /* Searches for children that were forked just before SIGKILL or SIGSTOP. */

struct job_process {
    struct descriptors descriptors; /* Its `pid` is the hash key. */
    struct process_id id;           /* Set if the process is known to have run during the search. */
    struct id_list children;
    bool is_listed;    /* `children` is valid. */
    bool is_visited;   /* job_search.visit was called. */
    uint64_t last_job; /* The value of job_search.n_jobs when the process was last examined. */
    UT_hash_handle hh;
};

/* The search for one job. */
struct job_walk {
    struct job_search *search;
    const struct lock_job *job;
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

static void queue_children(struct job_walk *w, struct job_process *p)
{
    if (w->job->heirs == NULL)
        return;
    if (!p->is_listed)
        process_list_children(p->descriptors.pid, SIZE_MAX, &p->children);
    p->is_listed = true;
    for (size_t i = 0; i < p->children.n; i++)
        id_list_add(&w->queue, p->children.ids[i]);
}

static void visit(struct job_walk *w, struct job_process *p)
{
    const struct job_search *s = w->search;
    int r = process_signal(p->id, w->job->uid, 0);
    if (r == -EPERM && s->signal != 0)
        LOG_WARN_LIMITED("not signaling a process about a lost lock: it belongs to another user",
                         "pid=%u holder_uid=%u", p->id.pid, w->job->uid);
    if (r == -EPERM || r == -ESRCH)
        return;
    p->is_visited = true;
    if (s->signal != 0)
        signaled_add(p->id);
    s->visit(s->arg, p->id, w->job->uid);
    if (s->signal == SIGKILL || s->signal == SIGSTOP)
        p->is_listed = false;
}

static void visit_members(struct job_walk *w)
{
    /* The holder comes first, or it could react to the death of a child by starting the next one. */
    if (w->holder != NULL && !w->holder->is_visited)
        visit(w, w->holder);
    while (w->n_visited < w->members.n) {
        struct job_process *p = process_at(w->search, w->members.ids[w->n_visited++]);
        if (!p->is_visited && p != w->holder)
            visit(w, p);
        w->has_permitted |= p->is_visited;
    }
}

static void add(struct job_walk *w, struct job_process *p, bool is_member)
{
    p->last_job = w->search->n_jobs;
    if (is_member && p->id.pid == 0)
        p->id = process_seen_now(p->descriptors.pid);
    if (is_member)
        id_list_add(&w->members, p->id.pid);
    if (!p->is_listed && process_count_threads(p->descriptors.pid) > THREADS_MAX)
        visit_members(w);
    queue_children(w, p);
}

static struct descriptors *descriptors_of(struct job_walk *w, struct job_process *p)
{
    if (!p->descriptors.is_read)
        w->n_descriptors += process_descriptor_slots(p->descriptors.pid);
    if (w->n_descriptors > DESCRIPTORS_MAX)
        visit_members(w);
    return &p->descriptors;
}

static bool has_descriptor(struct job_walk *w, struct job_process *p, struct job_process *sharer)
{
    const struct lock_job *job = w->job;
    if (!descriptors_may_have(descriptors_of(w, p), &job->file))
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

static void examine_queue(struct job_walk *w)
{
    while (w->n_examined < w->queue.n) {
        struct job_process *p = process_at(w->search, w->queue.ids[w->n_examined++]);
        if (p->last_job != w->search->n_jobs &&
            !is_successor(w->job, p->descriptors.pid, w->search))
            add(w, p, has_descriptor(w, p, w->holder));
    }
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
        bool holds = job->is_lease || job->heirs == NULL ||
                     (w->members.n == 0 && has_descriptor(w, p, NULL));
        for (size_t k = 0; !holds && k < w->members.n; k++)
            holds = has_descriptor(w, p, process_at(w->search, w->members.ids[k]));
        if (holds)
            return p;
    }
    return NULL;
}

static void collect(struct job_walk *w)
{
    const struct lock_job *job = w->job;
    w->holder = job->n_successors > 0 ? find_running(w->search, job->successors[0]) : NULL;
    if (w->holder != NULL)
        add(w, w->holder, true);
    for (size_t i = 0; job->heirs != NULL && i < job->heirs->n; i++)
        id_list_add(&w->queue, job->heirs->ids[i]);
    examine_queue(w);
    if (w->holder == NULL && (w->holder = find_ancestor(w)) != NULL)
        add(w, w->holder, true);
    struct job_process *keeper = find_running(w->search, job->keeper);
    if (keeper != NULL && !is_successor(job, job->keeper.pid, w->search))
        add(w, keeper, true);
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
    struct job_walk w = {.search = s, .job = job};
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
        update_heirs(&w, job->heirs);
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

bool job_note_close(struct id_list *heirs, uint32_t tid, bool is_thorough)
{
    size_t n = heirs->n;
    if (tid != 0)
        process_list_children(tid, is_thorough ? THREADS_MAX : 0, heirs);
    if (heirs->n == n)
        return false;
    if (n > 0)
        compact(heirs);
    return true;
}

uint64_t job_fork_stamp(void)
{
    FILE *f = fopen("/proc/sys/kernel/ns_last_pid", "re");
    uint32_t pid;
    bool is_known = f != NULL && fscanf(f, "%u", &pid) == 1;
    if (f != NULL)
        (void)fclose(f);
    /* PIDs are reused, so the stamp also changes every second. */
    return is_known ? (uint64_t)pid << 32 | clock_mono_ns(clock_system()) / NS_PER_S : 0;
}
