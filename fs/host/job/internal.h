/* Declarations shared by the files that implement stopping.h.
 *
 *     members.c  the table of jobs and their members, and the gate
 *     search.c   the queue of searches
 *     signals.c  signal, wait, kill
 *     saved.c    the records */
#ifndef HOLDFAST_FS_HOST_JOB_INTERNAL_H
#define HOLDFAST_FS_HOST_JOB_INTERNAL_H

#include "fs/host/job/stopping.h"
#include "raftstore/base/clock.h"

#include <uthash.h>

#define TURN_READS 512 /* Reads of /proc in one turn, for searches, signals and polls each. */

enum member_state { MEMBER_DONE, MEMBER_WAITING, MEMBER_RUNNING, MEMBER_KILLED };

struct member {
    struct saved saved;      /* Must be first. */
    struct stop_order order; /* Its signal is 0 unless the state is WAITING. */
    enum member_state state;
    uint64_t unknown_boot_ns; /* See stopping_await_unknown(); otherwise 0. */
    struct stopping_job *job;
    LIST_ENTRY(member) link;
    UT_hash_handle hh;
};

struct stopping_job {
    uint32_t name; /* The PID of one member. */
    LIST_HEAD(, member) members;
    size_t n_members, n_searches;
    LIST_ENTRY(stopping_job) link;
};

struct pending_search {
    struct saved saved;      /* Must be first. */
    struct stop_order order; /* For the members.  If it has a process, that must be the holder. */
    struct lock_job lock;
    struct id_list heirs;
    uint64_t number;
    TAILQ_ENTRY(pending_search) link;
    struct process_id successors[];
};

/* An acquirer that had closed a copy of its descriptor, and was exiting during the search for its job.  It
 * is the holder only if its exit closes another copy, which /proc no longer shows. */
struct exiting_acquirer {
    struct stop_order order;
    uint64_t handle;
    LIST_ENTRY(exiting_acquirer) link;
};

#define FOREACH_MEMBER(m, s) for (struct member *m = (s)->members; (m) != NULL; (m) = (m)->hh.next)

extern const struct saved_type member_saved_type, search_saved_type;

struct member *member_find(const struct stopping *s, uint32_t pid);
struct member *member_get(struct stopping *s, uint32_t pid); /* A new member is DONE. */
void member_set_state(struct stopping *s, struct member *m, enum member_state state);
void members_join(struct stopping *s, uint32_t a, uint32_t b);

/* Return true if the member will be killed only because it holds flock or fcntl locks. */
bool member_may_leave(const struct member *m);

/* Apply an order.  member_order() writes it to the journal first. */
void member_apply(struct stopping *s, const struct stop_order *order);
void member_order(struct stopping *s, struct stop_order order);

/* Remove a holder that has left from the pending searches. */
void member_leave_searches(struct stopping *s, uint32_t pid);

void search_queue(struct stopping *s, const struct lock_job *lock, struct stop_order order);
void search_free(struct stopping *s, struct pending_search *p);
void searches_step(struct stopping *s);

#endif
