/* Converts process IDs to and from the fields of saved records (fs/host/saved/saved_locks.proto). */
#ifndef HOLDFAST_FS_HOST_SAVED_SAVED_FIELDS_H
#define HOLDFAST_FS_HOST_SAVED_SAVED_FIELDS_H

#include "fs/host/sys/process.h"
#include "raftstore/base/buf.h"

#include "saved_locks.pb-c.h"

/* Storage for the `successor_pids` and `successor_starts` fields of a record. */
struct saved_successors {
    uint32_t pids[LINEAGE_MAX];
    uint64_t starts[LINEAGE_MAX];
};

static inline void
saved_successors_fill(struct saved_successors *out, const struct process_id *successors, unsigned n)
{
    for (unsigned i = 0; i < n && i < LINEAGE_MAX; i++) {
        out->pids[i] = successors[i].pid;
        out->starts[i] = successors[i].start;
    }
}

/* Convert saved pids and start times to an array of *ret_n process IDs.
 * Return: the array, which the caller frees; NULL if it is empty. */
static inline struct process_id *
saved_successors_take(const uint32_t *pids, size_t n_pids, const uint64_t *starts, unsigned *ret_n)
{
    *ret_n = n_pids < LINEAGE_MAX ? (unsigned)n_pids : LINEAGE_MAX;
    if (*ret_n == 0)
        return NULL;
    struct process_id *successors = xcalloc(*ret_n, sizeof successors[0]);
    for (unsigned i = 0; i < *ret_n; i++)
        successors[i] = (struct process_id){pids[i], starts[i]};
    return successors;
}

static inline Saved__Process saved_process(struct process_id id)
{
    Saved__Process out = SAVED__PROCESS__INIT;
    out.pid = id.pid;
    out.start = id.start;
    return out;
}

/* Convert a saved process to a process ID.  NULL yields {0, 0}. */
static inline struct process_id saved_process_id(const Saved__Process *p)
{
    return p != NULL ? (struct process_id){p->pid, p->start} : (struct process_id){0, 0};
}

static inline Saved__Origin saved_origin(struct job_origin origin)
{
    Saved__Origin out = SAVED__ORIGIN__INIT;
    out.ticks = origin.ticks;
    out.last_pid = origin.last_pid;
    out.session = origin.session;
    return out;
}

static inline struct job_origin saved_job_origin(const Saved__Origin *o)
{
    return o != NULL ? (struct job_origin){o->ticks, o->last_pid, o->session}
                     : (struct job_origin){0};
}

#endif
