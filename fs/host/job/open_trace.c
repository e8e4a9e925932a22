#include "fs/host/job/open_trace.h"

#include "raftstore/base/buf.h"

#include <assert.h>
#include <stdlib.h>

/* Each close saves the list, so a trace ends if half of these are alive. */
#define CLOSERS_MAX   1024u
#define ANCESTORS_MAX 64u
#define INSTALL_TICKS 10u /* A descriptor appears in /proc only after the opener has woken up. */

static struct open_trace *first_of_ino(const struct open_traces *all, uint64_t ino)
{
    struct open_trace *t;
    HASH_FIND(hh_ino, all->by_ino, &ino, sizeof ino, t);
    return t;
}

struct open_trace *open_trace_find(const struct open_traces *all, uint64_t handle)
{
    struct open_trace *t = NULL;
    if (all != NULL)
        HASH_FIND(hh, all->by_handle, &handle, sizeof handle, t);
    return t;
}

void open_trace_add(struct open_traces *all, const struct open_trace *trace)
{
    open_trace_remove(all, trace->handle);
    struct open_trace *t = xmemdup(trace, sizeof *trace), *first = first_of_ino(all, t->ino);
    t->closers = (struct id_list){0};
    for (size_t i = 0; i < trace->closers.n; i++)
        id_list_add(&t->closers, trace->closers.ids[i]);
    t->next = first != NULL ? first : t;
    t->previous = first != NULL ? first->previous : t;
    t->next->previous = t;
    t->previous->next = t;
    HASH_ADD(hh, all->by_handle, handle, sizeof t->handle, t);
    if (first == NULL)
        HASH_ADD(hh_ino, all->by_ino, ino, sizeof t->ino, t);
}

void open_trace_remove(struct open_traces *all, uint64_t handle)
{
    struct open_trace *t = open_trace_find(all, handle);
    if (t == NULL)
        return;
    struct open_trace *next = t->next;
    assert(all->by_handle != NULL && all->by_ino != NULL);
    if (first_of_ino(all, t->ino) == t) {
        HASH_DELETE(hh_ino, all->by_ino, t);
        if (next != t)
            HASH_ADD(hh_ino, all->by_ino, ino, sizeof next->ino, next);
    }
    HASH_DELETE(hh, all->by_handle, t);
    next->previous = t->previous;
    t->previous->next = next;
    free(t->closers.ids);
    free(t);
}

static int compare_ids(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;
    return (x > y) - (x < y);
}

void pid_list_compact(struct id_list *l)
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

static bool contains(const struct id_list *l, uint32_t pid)
{
    for (size_t i = 0; i < l->n; i++) {
        if (l->ids[i] == pid)
            return true;
    }
    return false;
}

bool open_trace_has_others(const struct open_trace *t)
{
    return t != NULL && t->next != t;
}

bool open_trace_has_closer(const struct open_trace *t, uint32_t pid)
{
    return t != NULL && contains(&t->closers, pid);
}

uint32_t open_trace_closer(const struct open_trace *t, uint32_t tid)
{
    bool is_opener = tid == t->opener || process_has_thread(t->opener, tid);
    return is_opener ? t->opener : process_leader_of(tid);
}

bool open_trace_note_close(struct open_traces *all, uint64_t handle, uint32_t tid)
{
    struct open_trace *t = tid != 0 ? open_trace_find(all, handle) : NULL;
    if (t == NULL)
        return false;
    uint32_t pid = open_trace_closer(t, tid);
    if (contains(&t->closers, pid))
        return false;
    bool is_full = t->closers.n >= CLOSERS_MAX;
    if (is_full)
        pid_list_compact(&t->closers);
    if (pid == 0 || (is_full && t->closers.n > CLOSERS_MAX / 2))
        open_trace_remove(all, handle);
    else
        id_list_add(&t->closers, pid);
    return true;
}

/* How a process relates to the open that is in question. */
enum contact {
    CONTACT_OLDER,    /* It started before the open. */
    CONTACT_LATER,    /* The opener started it after a close. */
    CONTACT_POSSIBLE, /* It has closed a copy, or may be an unknown orphan that inherited one. */
};

struct traced_process {
    uint32_t pid, parent;
    enum contact contact;
    bool needs_proof;
    uint64_t ticks; /* The current time. */
};

/* A process that may have had the open in question must be certain to have `other`.  For any other
 * process, it is enough to have had it. */
static bool accounts_for(const struct open_trace *other, const struct traced_process *c)
{
    bool is_installed =
        other->is_in_use || other->closers.n > 0 || other->opened.ticks + INSTALL_TICKS < c->ticks;
    bool has_closed = contains(&other->closers, c->pid);
    if (c->contact == CONTACT_POSSIBLE && (!is_installed || has_closed))
        return false;
    if (c->needs_proof && has_closed)
        return false;
    if (other->opener == c->pid)
        return true;
    bool is_untouched = !has_closed && !contains(&other->closers, c->parent);
    bool is_from_opener = other->opener == c->parent &&
                          (is_untouched || (c->contact == CONTACT_OLDER && !c->needs_proof));
    return (is_from_opener || contains(other->heirs, c->pid)) &&
           process_started_since(c->pid, other->opened);
}

/* Return true if no process that has had `t` is among those that led to `pid` since the open. */
static bool is_unrelated(const struct open_trace *t, uint32_t pid)
{
    for (unsigned i = 0; i < ANCESTORS_MAX && pid != 0; i++, pid = process_parent_of(pid)) {
        if (pid == t->opener || contains(t->heirs, pid) || contains(&t->closers, pid))
            return false;
        if (!process_started_since(pid, t->opened))
            return true;
    }
    return false;
}

bool open_trace_excludes(const struct open_trace *t, uint32_t pid, size_t n_opens, bool needs_proof)
{
    if (!open_trace_has_others(t) || t->opener == 0)
        return false;
    struct traced_process c = {.pid = pid,
                               .needs_proof = needs_proof,
                               .parent = process_parent_of(pid),
                               .ticks = job_origin_now(0).ticks};
    bool is_older = pid != t->opener && !process_started_since(pid, t->opened);
    if (contains(&t->closers, pid) || (needs_proof && !is_older && is_unrelated(t, pid)))
        c.contact = CONTACT_POSSIBLE;
    else if (is_older)
        c.contact = CONTACT_OLDER;
    else if (c.parent == t->opener && contains(&t->closers, c.parent) && !contains(t->heirs, pid))
        c.contact = CONTACT_LATER;
    else
        return false;
    for (const struct open_trace *other = t->next; other != t && n_opens > 0; other = other->next) {
        /* Another inode may show another number by now, so `n_opens` may not include its open. */
        if (c.contact != CONTACT_POSSIBLE || other->node == t->node)
            n_opens -= accounts_for(other, &c);
    }
    return n_opens == 0;
}
