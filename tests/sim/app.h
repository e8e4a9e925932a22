/* Simulated applications that use the real client library over virtual connections.
 *
 * An application relies on what the library reports, measured by its own clock.  It competes for
 * the same locks as the modelled clients of client.c. */
#ifndef HOLDFAST_SIM_APP_H
#define HOLDFAST_SIM_APP_H

#include "raftstore/lock/view.h"
#include "tests/sim/world.h"

struct app;

struct app *app_new(struct world *w, unsigned number, unsigned n_paths);
/* Close the client through scheduled calls at the end of a run. Then call app_free(). */
void app_stop(struct app *a);
void app_free(struct app *a);

/* Let the application take its next step. */
void app_think(struct app *a);

/* Each path is divided into this many parts. A simulated fcntl range covers consecutive parts. */
#define APP_PARTS 3u

/* The lock that a client currently believes it holds on a path. */
struct app_belief {
    uint64_t token;             /* 0 = it relies on nothing. */
    unsigned shared, exclusive; /* Sets of parts, a bit each. */
    uint32_t limit;             /* Of a semaphore; 0 = none. */
};

/* Return a belief that covers the whole range. */
static inline struct app_belief
app_belief_whole(uint64_t token, enum lock_mode mode, uint32_t limit)
{
    const unsigned all = (1u << APP_PARTS) - 1;
    return (struct app_belief){token, mode == LOCK_SHARED ? all : 0, mode == LOCK_SHARED ? 0 : all,
                               limit};
}

struct app_belief app_believes(const struct app *a, unsigned path);

/* Return the log index up to which the application has received all events; 0 = none. */
uint64_t app_heard(const struct app *a);

uint64_t app_asleep_ns(const struct app *a);

/* Check that every request has completed, and that the application knows all its holds in the
 * cluster. */
void app_check_end(struct app *a, const struct lock_table *t);

struct app_counts {
    uint64_t done, grants, reads, waited, canceled, timeouts, lost, sessions_lost, resumed, crashes;
    uint64_t done_after_heal;
};
struct app_counts app_counts(const struct app *a);

/* ---- Checks that the world implements ---- */

/* Report that a client starts to rely on a lock, or extends its deadline. */
void world_believed(struct world *w, unsigned number, unsigned path);
/* The cluster has promised a hold until this cluster time. */
void world_promised(struct world *w, uint64_t token, uint64_t deadline_ns);
/* Cancel the promise, because a renewal in flight may shorten the lease. */
void world_unpromised(struct world *w, uint64_t token);
/* Return the log index at which another client ended this hold, or 0. */
uint64_t world_taken(const struct world *w, uint64_t token);
/* Return true if this hold has followed its file to another path. */
bool world_was_renamed(const struct world *w, uint64_t token);
/* Return true if another client has ended any hold of this owner. */
bool world_robbed(const struct world *w, const char *owner);

#endif
