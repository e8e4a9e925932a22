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
    uv_loop_t loop;        /* Never run; its data is this. */
    struct kernel *kernel; /* A mount's; NULL: it has none. */
    bool
        is_dead; /* The process was killed; its code runs to the end of the turn, and nobody hears of it. */
    void (*on_step)(void *arg); /* A moment at which it may be killed; NULL: it is not. */
    void *step_arg;
    void (*on_turn)(
        void *
            arg); /* The loop's turn is over, in which anything ran here; with the same argument. */
    bool turning;
    uint32_t level;  /* The highest feature level that a node has reported to the site. */
    uint64_t n_busy; /* The "busy" responses that it has received. */
    LIST_HEAD(, site_timer) timers;
    LIST_HEAD(, site_poll) polls;
};

void site_init(struct site *s, struct world *w, unsigned number);

/* From now on product code runs here.  To be called before any of it is. */
void site_enter(struct site *s);
struct site *site_current(void);
/* Enter a site from the code of another, and return to that code. */
struct site *site_visit(struct site *s);
void site_return(struct site *caller);
/* Before and behind whatever others may notice. */
void site_step(struct site *s);

/* A descriptor of its machine is readable from now on: who polls it is told, once. */
void site_readable(struct site *s, int fd);

#endif
