/* Reports that a long computation, which cannot be divided into turns, is still advancing.
 *
 * The computation calls progress_step() for each unit of work, and the owner of the `struct progress`
 * gets a callback every PROGRESS_STEPS steps.  A computation that hangs reports nothing. */
#ifndef HOLDFAST_BASE_PROGRESS_H
#define HOLDFAST_BASE_PROGRESS_H

#include <stddef.h>

#define PROGRESS_STEPS 256u

struct progress {
    /* Runs in the middle of the computation, so it must not access the computation's data. */
    void (*report)(void *arg);
    void *arg;
    unsigned n_steps;
};

/* Count one unit of work, which takes at most some tens of microseconds.  Accepts NULL. */
static inline void progress_step(struct progress *p)
{
    if (p != NULL && ++p->n_steps % PROGRESS_STEPS == 0)
        p->report(p->arg);
}

#endif
