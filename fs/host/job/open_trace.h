/* Records who has opened, inherited and closed each open file, in order to tell the opens of one file
 * apart.  /proc shows only the inode of a descriptor, which shared holders, the slots of a semaphore and
 * released descriptors have in common.
 *
 * Only a mount with `lost=` keeps traces.  Without a trace, any descriptor of the file counts. */
#ifndef HOLDFAST_FS_HOST_JOB_OPEN_TRACE_H
#define HOLDFAST_FS_HOST_JOB_OPEN_TRACE_H

#include "fs/host/sys/process.h"
#include "raftstore/base/process_tree.h"

#include <uthash.h>

struct open_trace {
    uint64_t handle;
    uint64_t ino;    /* st_ino at the open. */
    uint64_t node;   /* Among the traces of `ino`, equal for the opens of one kernel inode. */
    uint32_t opener; /* A PID, or 0. */
    struct job_origin opened;
    const struct id_list *heirs; /* See fs/host/job/membership.h.  Must outlive the trace. */
    struct id_list closers;      /* The processes that have closed a copy, and may have another. */
    bool is_in_use;              /* A call has shown that the descriptor exists. */

    /* Private. */
    struct open_trace *next, *previous; /* A ring of the traces of `ino`. */
    UT_hash_handle hh, hh_ino;
};

/* All zeros is an empty set. */
struct open_traces {
    struct open_trace *by_handle, *by_ino;
};

/* Add a copy of `trace`, in place of an earlier one for its handle. */
void open_trace_add(struct open_traces *all, const struct open_trace *trace);
void open_trace_remove(struct open_traces *all, uint64_t handle);

/* Return: NULL if the handle has no trace.  `all` may be NULL. */
struct open_trace *open_trace_find(const struct open_traces *all, uint64_t handle);

/* Return the process of the closing thread `tid`, or 0.  A thread of the opener costs no read. */
uint32_t open_trace_closer(const struct open_trace *t, uint32_t tid);

/* Record a FLUSH by the thread `tid`.  Return: true if the handle's trace has changed or ended. */
bool open_trace_note_close(struct open_traces *all, uint64_t handle, uint32_t tid);

/* `t` may be NULL. */
bool open_trace_has_others(const struct open_trace *t);
bool open_trace_has_closer(const struct open_trace *t, uint32_t pid);

/* Return true if a process has closed `t` or cannot have inherited it, and other opens account for all
 * `n_opens` that it has of the file.  `t` may be NULL.
 * @needs_proof: count only the opens that the process cannot have closed. */
bool open_trace_excludes(const struct open_trace *t,
                         uint32_t pid,
                         size_t n_opens,
                         bool needs_proof);

/* Remove duplicates and the processes that no longer exist, and sort the others. */
void pid_list_compact(struct id_list *l);

#endif
