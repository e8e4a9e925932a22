/* A second thread of a simulated process, which shares the descriptors of the main thread.
 *
 * It waits for a lock of the same kind and mode as the main thread, so the order of the two grants
 * does not matter.  Either call can be interrupted, and its rollback must spare the other's grant. */
#include "tests/sim/mount/process.h"

#include <errno.h>
#include <string.h>

static void on_returned(void *arg, const struct answer *a)
{
    struct process *p = arg;
    const struct want *want = &p->thread_want;
    p->thread.pending = NULL;
    p->thread.began_ns = a->sent_ns;
    p->thread.outage_ms = a->outage_ms;
    p->thread.request = *a->request;
    p->thread.was_unbound = a->was_unbound;
    world_trace(p->mount->site.world, "process %u.%u: second thread: result %d",
                p->mount->site.number, p->slot, a->error);
    if (a->error != 0 && a->error != EDEADLK && !process_has_cause(p, &p->thread, a->error))
        process_fail(p, "flock or fcntl in a second thread: %s", strerror(a->error));
    if (a->error != 0 || p->is_closing)
        return;
    process_take(p, want);
    for (unsigned i = want->from; i <= want->to && want->kind == BY_FCNTL; i++)
        p->before[i] = want->mode;
    process_believes(p);
}

void process_start_thread(struct process *p)
{
    struct mount *m = p->mount;
    struct want *want = &p->thread_want;
    *want = p->want;
    if (want->kind == BY_FCNTL) {
        want->from = (unsigned)world_below(m->site.world, APP_PARTS);
        want->to = (unsigned)world_between(m->site.world, want->from, APP_PARTS - 1);
    }
    for (unsigned i = want->from; i <= want->to && want->kind == BY_FCNTL; i++) {
        p->parts[i] = p->parts[i] < want->mode ? p->parts[i] : want->mode;
        p->before[i] = p->before[i] < want->mode ? p->before[i] : want->mode;
    }
    world_trace(m->site.world, "process %u.%u: a second thread waits for parts %u to %u",
                m->site.number, p->slot, want->from, want->to);
    m->counts.threads++;
    p->has_used_thread = p->may_hold_more = true;
    process_record_call(p, &p->thread,
                        kernel_call(&m->kernel, p->pid | THREAD_BIT, on_returned, p));
    p->thread.is_blocking = true;
    process_send_want(p, want, p->thread.pending);
}
