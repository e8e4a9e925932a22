/* The context in which a simulated application or mount runs code that needs an event loop.  The
 * uv_loop_t.data of its client points to the site.
 *
 * site.c replaces libuv's timers and the system clock with virtual ones of the current site. */
#ifndef HOLDFAST_SIM_SITE_H
#define HOLDFAST_SIM_SITE_H

#include "tests/sim/world.h"

#include <bsd/sys/queue.h>
#include <uv.h>

struct kernel;
struct site_timer;
struct site_poll;

struct site {
    struct world *world;
    unsigned number;
    struct sim_clock clock;
    uv_loop_t loop;             /* Never run; its data points to this struct. */
    struct kernel *kernel;      /* NULL unless the site is a mount. */
    bool is_dead;               /* Killed: the code finishes its turn with all output discarded. */
    void (*on_step)(void *arg); /* Called wherever the process may be killed; may be NULL. */
    void *step_arg;
    /* Called after each turn in which the site ran, with the same argument as on_step. */
    void (*on_turn)(void *arg);
    bool turning;
    uint32_t level;  /* The highest feature level that a node has reported to the site. */
    uint64_t n_busy; /* The "busy" responses that it has received. */
    LIST_HEAD(, site_timer) timers;
    LIST_HEAD(, site_poll) polls;
};

void site_init(struct site *s, struct world *w, unsigned number);

/* Make this the current site. Call it before running any product code. */
void site_enter(struct site *s);
struct site *site_current(void);
/* Enter a site from the code of another, and return to that code. */
struct site *site_visit(struct site *s);
void site_return(struct site *caller);
/* Call before and after each externally visible action. */
void site_step(struct site *s);

/* Mark a descriptor as readable, and notify its poller once. */
void site_readable(struct site *s, int fd);

#endif
