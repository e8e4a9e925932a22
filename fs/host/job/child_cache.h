/* Finds the children of a process without a read for each of its threads.
 *
 * /proc lists children by thread.  The cache therefore lists all threads of a process once, and from
 * then on reads only the parent of each new process.  The kernel assigns PIDs in ascending order, so
 * the new processes are a range of /proc.  All knowledge belongs to an *era*, which ends when the PIDs
 * may have wrapped around.  No PID is assigned twice within an era.
 *
 * child_cache_refresh() does these reads in advance, so that a close finds little left to read. */
#ifndef HOLDFAST_FS_HOST_JOB_CHILD_CACHE_H
#define HOLDFAST_FS_HOST_JOB_CHILD_CACHE_H

#include "raftstore/base/clock.h"
#include "raftstore/base/process_tree.h"

#define CHILD_CACHE_REFRESH_NS (100 * NS_PER_MS)

/* Both tables are indexed by PID.  A collision only costs reads. */
#define CHILD_CACHE_FAMILIES 256u
#define CHILD_CACHE_PARENTS  4096u

/* A point in the sequence of PIDs. */
struct fork_mark {
    uint32_t era; /* 0 if the kernel does not report its last PID. */
    uint32_t last_pid;
    uint64_t mono_ns;
};

/* All zeros is an empty cache.  The fields are private. */
struct child_cache {
    struct fork_mark now;
    uint32_t read_pid; /* The refresh has read the parents up to this PID. */
    struct family {
        uint32_t pid;
        struct fork_mark seen; /* When the threads were last counted or listed. */
        bool is_listed;        /* `children` was complete at that time. */
        struct id_list children;
    } families[CHILD_CACHE_FAMILIES];
    struct known_parent {
        uint32_t era, pid, parent;
    } parents[CHILD_CACHE_PARENTS];
};

/* Advance the cache to the present.  @last_pid: a fresh result of proc_last_pid(). */
struct fork_mark child_cache_mark(struct child_cache *c, uint32_t last_pid);

/* Return false if two marks are from the same second, and no process or thread has started between
 * them. */
bool fork_mark_differs(struct fork_mark earlier, struct fork_mark later);

/* Let the refresh prepare for a close by the process `pid`. */
void child_cache_watch(struct child_cache *c, uint32_t pid);

/* Do a bounded amount of reads.  Call this every CHILD_CACHE_REFRESH_NS while a file is open. */
void child_cache_refresh(struct child_cache *c);

/* Append the children of process `pid`, whose thread `tid` closes a file.  Call child_cache_mark() first.
 *
 * @opened: the mark of the file's open.
 * Return: false, without a change to `out`, if the caller must list the threads instead. */
bool child_cache_list(struct child_cache *c,
                      struct fork_mark opened,
                      uint32_t pid,
                      uint32_t tid,
                      struct id_list *out);

void child_cache_deinit(struct child_cache *c);

#endif
