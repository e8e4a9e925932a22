/* The ledger is the simulator's own record of the tokens, sessions and requests in the log.
 *
 *     ledger.c       keeps the record, and checks tokens, deadlines and retries against it
 *     grant_order.c  checks that waiters are served in order
 *
 * Only these two files include this header.  The others use the functions that sim.h, world.h and
 * app.h declare. */
#ifndef HOLDFAST_SIM_LEDGER_H
#define HOLDFAST_SIM_LEDGER_H

#include "tests/sim/sim.h"

/* A request of a session, by its number. */
struct request_record {
    bool executed;
    enum lock_code code;
    uint64_t token;
    uint64_t place;          /* In the order in which requests began to wait; 0 = not queued. */
    bool known;              /* Its owner already held this lock when it began to wait. */
    unsigned n_yields;       /* A lower bound: a yield is visible only if a request overtakes. */
    uint64_t yield_token;    /* The newest token when the latest yield became visible. */
    uint64_t path_sum;       /* check_hash() of the path at which it was last seen waiting. */
    uint64_t yield_until_ns; /* The latest end of a minimum yield that began at an earlier path. */
    /* The request has waited at a single path, and only from LOCK_LEVEL_PRECONDITIONS on. */
    bool checks_age;
    bool confirms; /* Its grant from the queue lasts no longer than its session. */
};

struct session_record {
    uint64_t id; /* 0 = no session has this number. */
    uint64_t deadline_ns;
    uint64_t wait_ttl_ms;            /* 0 unless it is a wait lease. */
    struct mount *mount;             /* NULL if another kind of client has opened it. */
    uint64_t broken_index;           /* Where another client last ended one of its session holds. */
    uint64_t lapsed_index;           /* Where it last expired. */
    struct request_record *requests; /* Indexed by sequence number. */
    size_t n_requests;
};

struct departure {
    uint64_t path_sum; /* check_hash() of the path that a hold has left. */
    uint64_t stamp_ns;
};

struct token_record {
    uint64_t token;
    uint64_t promised_ns;         /* Latest deadline in the log; 0 = bound to a session. */
    uint64_t renewed_ns;          /* Stamp at which that deadline was set. */
    uint64_t renewed_world_ns;    /* The same in world time, which also runs without a leader. */
    uint64_t acked_ns;            /* Highest one acknowledged to a client; 0 = none. */
    uint64_t ended_ns;            /* Stamp at which it ended; 0 = not. */
    uint64_t upgraded_ns;         /* Stamp at which an upgrade replaced the token; 0 if none has. */
    uint64_t taken_index;         /* Log index at which another client broke or released it. */
    uint64_t owner_sum;           /* check_hash() of its owner. */
    uint64_t path_sum;            /* check_hash() of the lock's current path. */
    struct departure *departures; /* Its renames, oldest first. */
    size_t n_departures, n_departures_alloc;
    uint64_t granted_index;
    uint64_t granted_ns, start, end; /* As granted, like `exclusive`. */
    uint32_t limit;                  /* Of a semaphore; otherwise 0. */
    bool exclusive;
    bool expired;
    bool was_renamed;
    bool is_of_pool;
    bool has_parts; /* An fcntl lock, which can be released in part. */
};

struct ledger {
    uint64_t index; /* The log index being checked. */
    uint64_t last_token, last_stamp_ns, last_place;
    struct token_record *tokens; /* Increasing tokens. */
    size_t n_tokens, n_tokens_alloc;
    struct session_record *sessions; /* By their count. */
    size_t n_sessions;
    const struct lock_effect *ended;       /* The last hold that the current command ended. */
    const struct lock_effect *effects_end; /* The end of the current command's effects. */
    struct buf robbed; /* Owners whose holds other clients ended, one per line. */
};

/* ---- ledger.c ---- */

/* Return the record of a request, which is all zeros on first use, or NULL if the session is
 * unknown or `seq` is 0.  A later call for a new request of the session can move the record. */
struct request_record *ledger_request(struct ledger *l, uint64_t session_id, uint64_t seq);

/* ---- grant_order.c ---- */
/* In each function, `t` is the table after the whole command. */

/* Record the queue position of the request in a LOCK_EFFECT_QUEUED. */
void grant_order_on_queued(struct world *w,
                           const struct lock_table *t,
                           const struct lock_command *c,
                           const struct lock_effect *e);
/* Fail the run if a LOCK_EFFECT_GRANTED overtakes a waiter that it may not overtake. */
void grant_order_check(struct world *w,
                       const struct lock_table *t,
                       const struct lock_command *c,
                       const struct lock_effect *e);
/* Record the current path of every waiter, because a rename or removal can move waiters. */
void grant_order_follow_waiters(struct world *w, const struct lock_table *t);

#endif
