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
/* The run is over: end its client, by calls of the world; then free it. */
void app_stop(struct app *a);
void app_free(struct app *a);

/* Time to do something. */
void app_think(struct app *a);

/* What is locked of a path in parts: fcntl's ranges of the simulation are some in a row. */
#define APP_PARTS 3u

/* What it believes of a path at this instant. */
struct app_belief {
    uint64_t token;             /* 0 = it relies on nothing. */
    unsigned shared, exclusive; /* Sets of parts, a bit each. */
    uint32_t limit;             /* Of a semaphore; 0 = none. */
};

/* One of the whole range. */
static inline struct app_belief
app_belief_whole(uint64_t token, enum lock_mode mode, uint32_t limit)
{
    const unsigned all = (1u << APP_PARTS) - 1;
    return (struct app_belief){token, mode == LOCK_SHARED ? all : 0, mode == LOCK_SHARED ? 0 : all,
                               limit};
}

struct app_belief app_believes(const struct app *a, unsigned path);

/* It has been told all events up to this index of the log; 0 = none. */
uint64_t app_heard(const struct app *a);

uint64_t app_asleep_ns(const struct app *a);

/* In the end: everything is answered, and the cluster holds nothing for it that it doesn't know. */
void app_check_end(struct app *a, const struct lock_table *t);

struct app_counts {
    uint64_t done, grants, reads, waited, canceled, timeouts, lost, sessions_lost, resumed, crashes;
    uint64_t done_after_heal;
};
struct app_counts app_counts(const struct app *a);

/* ---- The world's: to be checked ---- */

/* A belief begins or is prolonged. */
void world_believed(struct world *w, unsigned number, unsigned path);
/* The cluster has promised a hold until this cluster time. */
void world_promised(struct world *w, uint64_t token, uint64_t deadline_ns);
/* A renewal was sent that may shorten it: the promise is void. */
void world_unpromised(struct world *w, uint64_t token);
/* The log's index at which others took this hold away; 0 = nobody did. */
uint64_t world_taken(const struct world *w, uint64_t token);
/* Return true if this hold has followed its file to another path. */
bool world_was_renamed(const struct world *w, uint64_t token);
/* Was any hold of this owner taken away? */
bool world_robbed(const struct world *w, const char *owner);

#endif
