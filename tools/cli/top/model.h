/* Data model of `holdfast top`: the holders, waiters and recent grant count of each lock.  No I/O.
 *
 * The model is filled from listings and updated by events.  The two arrive independently, so an
 * event may be older than a listing received before it, or newer than one received after it.
 * Therefore:
 *
 *     every event is applied, in log order;
 *     events received while a listing is in flight are applied again after it.
 *
 * An event changes only its own hold or waiter, so each ends up in the state of its latest log
 * entry. If an event is not enough (a partial unlock, a mode change, a truncated list), the lock is
 * marked stale and must be queried.  Events carry no notes, user names or program names;
 * top_model_want_notes() requests them on demand.
 *
 * `wall_ms` values are Unix time on the cluster's clock; `now_ms` values are local CLOCK_BOOTTIME.
 */
#ifndef HOLDFAST_TOOLS_CLI_TOP_MODEL_H
#define HOLDFAST_TOOLS_CLI_TOP_MODEL_H

#include "raftstore/base/bytes.h"

#include "holdfast.pb-c.h"

#include <stdint.h>
#include <sys/queue.h>
#include <uthash.h>

/* Number of time slots into which the last minute's grant count is divided. */
#define TOP_MODEL_SLOTS   12u
#define TOP_MODEL_SLOT_MS 5000u

/* Minimum time that a lock must be held before the holder's note is fetched.  This avoids queries
 * about locks that change holders faster than a user can read. */
#define TOP_MODEL_NOTE_MS 1000u

/* A holder or waiter of a lock. */
struct top_party {
    TAILQ_ENTRY(top_party) link;
    /* Identifies the entry: for a hold, its fencing token and the first byte of its range; for a
     * waiter, its session ID and the request's sequence number. */
    uint64_t key[2];
    uint64_t since_wall_ms;
    uint64_t ends_ms;    /* Expiry in CLOCK_BOOTTIME; 0 for a session-bound hold or a waiter. */
    uint64_t updated_ms; /* CLOCK_BOOTTIME of the last update. */
    char *note; /* Owned, NUL-terminated, untrusted note, or a waiter's blocker; or NULL. */
    size_t note_size;
    /* Owned, NUL-terminated, untrusted text of holder_describe(); NULL = only the owner is known. */
    char *holder;
    bool chose_owner; /* The client chose `owner`, so it is meaningful to a reader. */
    bool is_noted;    /* `note` and `holder` are up to date. */
    uint32_t mode;
    uint32_t limit;
    /* Value of top_model.round (the count of full listings) at the last update. */
    unsigned round;
    size_t size;  /* Length of `owner`. */
    char owner[]; /* NUL-terminated and untrusted. */
};
TAILQ_HEAD(top_parties, top_party);

struct top_lock {
    struct top_parties holds;
    struct top_parties waiters; /* In queue order. */
    unsigned n_holds;
    unsigned n_waiters;
    /* Number of holds missing from `holds`, because the cluster returns at most 1000. */
    uint64_t more_holds;
    uint64_t more_waiters;
    uint32_t taken[TOP_MODEL_SLOTS]; /* Grants in each slot of the last minute. */
    uint32_t n_taken;                /* Sum of `taken` at the last top_model_refresh(). */
    uint64_t slot;                   /* Latest time slot counted, as now_ms / TOP_MODEL_SLOT_MS. */
    bool is_stale;
    TAILQ_ENTRY(top_lock) stale; /* Link in the list of stale locks. */
    UT_hash_handle hh;
    size_t size; /* Length of `path`. */
    char path[]; /* NUL-terminated. */
};

struct top_model {
    struct bytes prefix;          /* Borrowed: only locks with this prefix are tracked. */
    struct top_lock *locks;       /* Hash table keyed by path. */
    TAILQ_HEAD(, top_lock) stale; /* Locks that must be queried again. */
    struct top_lock **by_name;    /* Owned. */
    size_t n_by_name;             /* Number of sorted entries at the start of by_name. */
    size_t n_fresh;               /* Number of unsorted entries after the sorted ones. */
    size_t n_alloc;
    unsigned round; /* Number of full listings started. */
    /* Totals at the last top_model_refresh(). */
    uint64_t n_held;    /* Held locks. */
    uint64_t n_waiting; /* Waiters. */
    uint64_t n_taken;   /* Grants in the last minute. */
};

/* Initialize an empty model.  `prefix` must outlive it. */
void top_model_init(struct top_model *b, struct bytes prefix);
void top_model_deinit(struct top_model *b);

/* Apply an event to the model.
 *
 * @replay: the event is being replayed after a query, so a grant is not counted twice. */
void top_model_apply_event(struct top_model *b,
                           const Hf__Event *event,
                           uint64_t now_ms,
                           bool replay);

/* Replace a lock's state with an entry from a listing or query.  The caller must then replay the
 * events received since the request was sent. */
void top_model_set_node(struct top_model *b, const Hf__Node *node, uint64_t now_ms);

/* Schedule a query for a lock, by marking it stale, if a holder or waiter has been known only from
 * an event for TOP_MODEL_NOTE_MS.
 *
 * Return: true if this call marked the lock. */
bool top_model_want_notes(struct top_model *b, struct top_lock *l, uint64_t now_ms);

/* Begin and end a full listing.  The end removes holders and waiters that neither the listing nor
 * an event has mentioned since the beginning. */
void top_model_list_begin(struct top_model *b);
void top_model_list_end(struct top_model *b);

/* Sort the locks by name, update the totals, and drop locks that have been idle for a minute. */
void top_model_refresh(struct top_model *b, uint64_t now_ms);

#endif
