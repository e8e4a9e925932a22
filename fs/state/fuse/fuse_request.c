#include "fs/state/fuse/fuse_request.h"

#include "fs/host/sys/pending_signal.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/fuse/request_id.h"
#include "raftstore/base/buf.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

struct fs *fuse_request_fs(fuse_req_t request)
{
    return fuse_req_userdata(request);
}

static void on_grace_closed(uv_handle_t *timer)
{
    free(timer);
}

static void stop_grace(struct fuse_request *r)
{
    if (r->grace == NULL)
        return;
    uv_close((uv_handle_t *)r->grace, on_grace_closed);
    r->grace = NULL;
}

/* Programs do not expect EINTR from a call that never blocks on a local disk. */
static bool ignores_interrupt(const struct fuse_request *r)
{
    uint64_t arrival_mono_ns = r->until_mono_ns - r->fs->options->timeout_ms * NS_PER_MS;
    return !r->waits_for_lock &&
           clock_mono_ns(clock_system()) - arrival_mono_ns <
               FUSE_REQUEST_UNINTERRUPTED_MS * NS_PER_MS &&
           pending_signal_is_harmless((uint32_t)r->caller.pid);
}

static void on_grace_over(uv_timer_t *timer)
{
    struct fuse_request *r = timer->data;
    if (ignores_interrupt(
            r)) { /* The kernel does not report a second signal, which may be fatal. */
        (void)uv_timer_start(timer, on_grace_over, FUSE_REQUEST_INTERRUPT_GRACE_MS, 0);
        return;
    }
    if (r->is_committed) {
        if (r->try_cancel != NULL)
            r->try_cancel(r);
        return;
    }
    fuse_req_t request = fuse_request_take(r);
    (void)fs_reply_err(request, EINTR); /* Fails only when the mount is gone. */
    if (r->on_interrupt != NULL)
        r->on_interrupt(r);
}

/* libfuse calls this on the event loop thread, while it processes the INTERRUPT request, or from
 * fuse_request_init() if the interrupt arrived first. */
static void on_fuse_interrupt(fuse_req_t request, void *arg)
{
    struct fuse_request *r = arg;
    (void)request;
    if (r->req == NULL || r->grace != NULL)
        return;
    r->grace = xcalloc(1, sizeof *r->grace);
    (void)uv_timer_init(r->fs->loop, r->grace); /* Never fails. */
    r->grace->data = r;
    (void)uv_timer_start(r->grace, on_grace_over, FUSE_REQUEST_INTERRUPT_GRACE_MS, 0);
}

void fuse_request_init(struct fuse_request *r,
                       fuse_req_t request,
                       void (*on_interrupt)(struct fuse_request *r))
{
    r->fs = fuse_request_fs(request);
    r->req = request;
    r->unique = request_id_keep(request);
    r->caller = *fuse_req_ctx(request);
    r->walk = timed_out_walk_state(r);
    r->on_interrupt = on_interrupt;
    r->until_mono_ns = clock_mono_ns(clock_system()) + r->fs->options->timeout_ms * NS_PER_MS;
    if (r->unique == r->fs->fuse.current.handed_over.unique && r->unique != 0)
        r->until_mono_ns = r->fs->fuse.current.handed_over.until_mono_ns;
    if (r->unique > r->fs->fuse.newest_unique)
        r->fs->fuse.newest_unique = r->unique;
    if (r->fs->pending_commands != NULL)
        r->fs->fuse.replayed_unique = r->fs->fuse.newest_unique;
    fuse_req_interrupt_func(request, on_fuse_interrupt, r);
}

void fuse_request_commit(struct fuse_request *r, void (*try_cancel)(struct fuse_request *r))
{
    r->is_committed = true;
    r->try_cancel = try_cancel;
}

void fuse_request_uncommit(struct fuse_request *r, uint64_t grace_ms)
{
    if (r->is_committed && r->grace != NULL)
        (void)uv_timer_start(r->grace, on_grace_over, grace_ms, 0);
    r->is_committed = false;
}

bool fuse_request_saw_loss(const struct fuse_request *r)
{
    return r->unique <= r->fs->mount_state.loss_unique;
}

bool fuse_request_waiting(const struct fuse_request *r)
{
    return r->req != NULL;
}

fuse_req_t fuse_request_take(struct fuse_request *r)
{
    fuse_req_t request = r->req;
    stop_grace(r);
    r->req = NULL;
    if (request != NULL)
        fuse_req_interrupt_func(request, NULL, NULL);
    return request;
}

fuse_req_t fuse_request_hand_over(struct fuse_request *r)
{
    struct current_request *current = &r->fs->fuse.current;
    current->unique = current->handed_over.unique = r->unique;
    current->handed_over.until_mono_ns = r->until_mono_ns;
    return fuse_request_take(r);
}

void fuse_request_reply_errno(struct fuse_request *r, int error)
{
    fuse_req_t request = fuse_request_take(r);
    if (request == NULL)
        return;
    timed_out_walk_end(r);
    (void)fs_reply_err(request, error); /* Fails only when the mount is gone. */
}

void fuse_request_set_grant(const struct fuse_request *r, struct reply_grant grant)
{
    assert(r->req == NULL);
    struct queued_reply *reply = outbox_find(&r->fs->fuse.outbox, r->unique);
    if (reply != NULL)
        reply->grant = grant;
}

uint64_t fuse_request_timeout_ms(const struct fuse_request *r)
{
    uint64_t now = clock_mono_ns(clock_system());
    return now < r->until_mono_ns ? (r->until_mono_ns - now + NS_PER_MS - 1) / NS_PER_MS : 1;
}

struct process_id fuse_request_process(const struct fuse_request *r)
{
    return process_of_thread(r->fs->processes, (uint32_t)r->caller.pid);
}

void fuse_request_lineage(const struct fuse_request *r, struct lineage *ret_lineage)
{
    (void)process_identify(r->fs->processes, (uint32_t)r->caller.pid, ret_lineage);
}

bool fuse_request_owns(const struct fuse_request *r, const struct lease *lease)
{
    struct lineage caller;
    fuse_request_lineage(r, &caller);
    return leases_authorised(&r->fs->leases, lease, r->caller.uid, &caller);
}
