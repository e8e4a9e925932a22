#include "tools/bench/peers_load/fibers.h"

#include <errno.h>
#include <stdlib.h>
#include <ucontext.h>

#define STACK_BYTES 131072u

struct fiber {
    ucontext_t context;
    unsigned number;
    const bool *done; /* The condition that the fiber waits for; NULL before it starts. */
    bool returned;
    char stack[STACK_BYTES];
};

static struct {
    ucontext_t context;
    void (*run)(unsigned number);
    struct fiber *current;
    int error; /* Of exchange(). */
} scheduler;

static void fiber_main(void)
{
    struct fiber *f = scheduler.current;

    scheduler.run(f->number);
    f->returned = true;
}

static int fiber_init(struct fiber *f, unsigned number)
{
    if (getcontext(&f->context) != 0)
        return -errno;
    f->number = number;
    f->context.uc_stack = (stack_t){.ss_sp = f->stack, .ss_size = sizeof f->stack};
    f->context.uc_link = &scheduler.context;
    makecontext(&f->context, fiber_main, 0);
    return 0;
}

static void switch_context(ucontext_t *from, const ucontext_t *to)
{
    if (swapcontext(from, to) != 0)
        abort();
}

/* Resume each fiber that can continue. Return: whether any fiber still waits. */
static bool resume_ready(struct fiber *fibers, unsigned n)
{
    bool waiting = false;

    for (struct fiber *f = fibers; f < fibers + n; f++) {
        if (!f->returned && (f->done == NULL || *f->done || scheduler.error != 0)) {
            scheduler.current = f;
            switch_context(&scheduler.context, &f->context);
        }
        waiting = waiting || !f->returned;
    }
    return waiting;
}

int fibers_run(unsigned n, void (*run)(unsigned number), int (*exchange)(void))
{
    struct fiber *fibers = calloc(n, sizeof *fibers);
    int r = fibers != NULL ? 0 : -ENOMEM;

    scheduler.run = run;
    for (unsigned i = 0; i < n && r == 0; i++)
        r = fiber_init(&fibers[i], i);
    while (r == 0 && resume_ready(fibers, n))
        scheduler.error = exchange();
    free(fibers);
    return r;
}

int fibers_wait(const bool *done)
{
    struct fiber *f = scheduler.current;

    f->done = done;
    if (scheduler.error == 0)
        switch_context(&f->context, &scheduler.context);
    return scheduler.error;
}
