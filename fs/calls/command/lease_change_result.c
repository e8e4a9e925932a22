/* Applies the cluster's result to the local lease, and replies to the caller. */
#include "fs/calls/command/lease_change_internal.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/errno_table.h"
#include "fs/report/control/control.h"
#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

void lease_change_log_file(const struct fuse_request *r, const char *path)
{
    LOG_WARN_LIMITED(
        "cannot renew a lease: it became an ordinary file, because it was locked or its mode was "
        "set "
        "before its first command; remove the file, and let the program write renew or keep to the "
        "descriptor that creates the lease, or run .NET with DOTNET_SYSTEM_IO_DISABLEFILELOCKING=1",
        "path=%s pid=%d", log_quote(bytes_str(path)), r->caller.pid);
}

static bool caller_holds_lease(struct lease_change *a)
{
    if (lease_change_hold(a) == NULL || a->lease->state != LEASE_LIVE)
        return false;
    return a->by_handle || fuse_request_owns(&a->request, a->lease);
}

void lease_change_done(struct lease_change *a, int error)
{
    const struct lease *former =
        error == ENOENT || error == EPERM || error == ESTALE ? lease_change_former_lease(a) : NULL;
    if (former != NULL && former->left && !former->lost)
        lease_change_log_file(&a->request, a->path);
    /* A holder that renews its expired lease has not planned the expiry. */
    if (error == ESTALE && a->command.verb == COMMAND_RENEW && a->lease != NULL &&
        a->lease->is_presumed_planned)
        control_real_loss(a->request.fs, a->lease->uid, LOSS_EXPIRED);
    /* A holder's release continues in the background even if it timed out before it was sent. */
    if (error == ETIMEDOUT && a->command.verb == COMMAND_RELEASE &&
        fuse_request_waiting(&a->request) && caller_holds_lease(a))
        cluster_release(a->request.fs, a->path, a->token);
    a->on_done(a, error);
    fuse_request_reply_errno(&a->request, error); /* No effect if on_done() has replied. */
    if (a->lease != NULL && a->command.verb == COMMAND_RENAME)
        leases_moving(a->lease, NULL);
    if (a->lease != NULL)
        lease_unref(a->lease);
    if (a->lock_owner != NULL)
        lock_owner_unref(a->lock_owner);
    buf_deinit(&a->note);
    buf_deinit(&a->credentials);
    free(a->to);
    target_free(&a->target);
    free(a);
}

static void log_in_use(const struct lease_change *a)
{
    LOG_WARN_LIMITED("release refused: another client works under the lock; use 'holdfast break', "
                     "which stops that client first",
                     "path=%s token=%" PRIu64 " uid=%u pid=%d", log_quote(bytes_str(a->path)),
                     a->token, a->request.caller.uid, a->request.caller.pid);
}

void lease_change_refuse_in_use(struct lease_change *a)
{
    log_in_use(a);
    lease_change_done(a, errno_of_code(ERRNO_BY_TOKEN, LOCK_IN_USE));
}

static enum errno_context context_of(const struct lease_change *a)
{
    if (a->command.token != 0)
        return ERRNO_BY_TOKEN;
    if (a->by_handle)
        return ERRNO_BY_HANDLE;
    switch (a->command.verb) {
    case COMMAND_RELEASE:
        return ERRNO_RELEASE;
    case COMMAND_RENAME:
        return ERRNO_RENAME;
    case COMMAND_LINK:
        return ERRNO_LINK;
    default:
        return ERRNO_CHANGE;
    }
}

/* Start renewing the lease automatically, for the `keep` command. Renewal lasts as long as the
 * process that controlled the lease at the time of the request or, if there was none, as long as
 * the caller. */
static int lease_change_keep(struct lease_change *a)
{
    struct fs *fs = a->request.fs;
    bool known = a->holder.pid != 0;
    struct process_id process = known ? a->holder : leases_successor(&fs->leases, a->lease);
    if (process.pid == 0 && a->lineage.n > 0)
        process = a->lineage.ids[0];
    int r = process.pid != 0 ? auto_renew_for_process(a->lease, process) : -ESRCH;
    if (r == 0 && a->others)
        lease_job_move(a->lease, a->request.caller.uid, &a->lineage);
    if (r != -ESRCH || !known || a->others)
        return r == -ESRCH ? EPERM : -r;
    cluster_release(fs, a->path, a->token); /* The process has already exited. */
    return ESTALE;
}

/* Apply a successful renewal to the local lease. Return: 0 or a positive errno. */
static int lease_change_renewed(struct lease_change *a, const struct client_result *r)
{
    struct fs *fs = a->request.fs;
    uint64_t ttl_ms = r->result->ttl_ms;
    if (a->lease == NULL && a->command.verb == COMMAND_KEEP) {
        a->lease = leases_add(&fs->leases, a->path, a->token, a->request.caller.uid, &a->lineage,
                              ttl_ms, r->deadline_boot_ns);
        lease_set_lock_delay(a->lease, 0);
        a->lease->parent_id = a->target.parent_id;
        a->lease->use = a->is_exclusive ? LEASE_PINNED : LEASE_SHARED;
    }
    if (a->lease == NULL) /* An untracked lease, acquired through another daemon. */
        return r->deadline_boot_ns > clock_boot_ns(clock_system()) ? 0 : ESTALE;
    leases_renewed(a->lease, client_lease_start_ns(r->result->deadline_ns, ttl_ms), ttl_ms,
                   r->deadline_boot_ns);
    if (a->lease->state != LEASE_LIVE) {
        /* This mount gave up the lease while the renewal was in flight, so release it in the
         * cluster.  A lease with a grace period must expire instead, because its holder may still
         * be running. */
        if (a->lease->state == LEASE_ENDED && a->lease->grace_ms == 0)
            cluster_release(fs, a->path, a->token);
        return ESTALE;
    }
    if (!lease_check(a->lease)) /* The lease expired before the response arrived. */
        return ESTALE;
    if (a->command.verb == COMMAND_RENEW && (a->command.pins || a->command.ttl_ms != 0))
        auto_renew_end_lock_file(a->lease);
    if (fuse_request_waiting(&a->request))
        lease_job_renewed(a->lease, a->request.caller.uid, (uint32_t)a->request.caller.pid);
    return a->command.verb == COMMAND_KEEP ? lease_change_keep(a) : 0;
}

/* Handle a release that the cluster did not confirm. If the release may have taken effect, the
 * lease is unusable, so the release is retried in the background. Otherwise the lease stays
 * valid. */
static void lease_change_release_failed(struct lease_change *a, const struct client_result *r)
{
    if (a->lease == NULL)
        return;
    if (r->status == -ETIMEDOUT && a->others)
        lease_report(a->lease, loss_cause(LOSS_RELEASED));
    if (r->status == -ETIMEDOUT)
        cluster_release(a->request.fs, a->path, a->token);
    else
        leases_not_released(a->lease);
}

/* Report the outcome of a renewal that shortens the TTL to the lease table. */
static void lease_change_shortened(struct lease_change *a, const struct client_result *r)
{
    enum client_lease_outcome outcome = CLIENT_LEASE_NOT_RENEWED;
    if (r->status != 0)
        outcome = CLIENT_LEASE_UNKNOWN;
    else if (r->result->code == LOCK_OK)
        outcome = CLIENT_LEASE_RENEWED;
    if (a->shortens)
        leases_shortened(a->lease, outcome);
    a->shortens = false;
}

static bool is_gone(const struct client_result *r)
{
    return r->status == 0 &&
           (r->result->code == LOCK_NOT_HELD || r->result->code == LOCK_NOT_OWNER);
}

/* Return true if the lease was renamed concurrently, and the request applies only to its old path. */
static bool missed_renamed_lease(const struct lease_change *a, const struct client_result *r)
{
    return is_gone(r) && !lease_change_follows_rename(a) && a->lease != NULL &&
           strcmp(a->lease->at->path, a->path) != 0;
}

static int errno_of(const struct lease_change *a, const struct client_result *r)
{
    /* Only an idle lease gives a caller without write permission any right to it. */
    if (a->is_for_team && r->status == 0 && r->result->code == LOCK_IN_USE)
        return EACCES;
    return r->status != 0 ? errno_of_status(r->status)
                          : errno_of_code(context_of(a), r->result->code);
}

/* The part that all verbs share: a lease that the cluster no longer has is lost. */
static int finish_change(struct lease_change *a, const struct client_result *r)
{
    int error = errno_of(a, r);
    if (r->status != 0 || a->lease == NULL || missed_renamed_lease(a, r))
        return error;
    if (is_gone(r))
        lease_end(a->lease, loss_cause(LOSS_UNKNOWN));
    return error == ENOENT && a->command.token != 0 && a->lease->lost ? ESTALE : error;
}

static int finish_renewal(struct lease_change *a, const struct client_result *r)
{
    if (a->lease != NULL && a->lease->deadline != NULL)
        client_lease_note_denial(a->lease->deadline, r);
    if (a->lease != NULL)
        a->lease->has_failed_renewal = r->status != 0;
    return errno_of(a, r) == 0 ? lease_change_renewed(a, r) : finish_change(a, r);
}

static int finish_note(struct lease_change *a, const struct client_result *r)
{
    /* The first attempt may have run before the hold ended. */
    bool is_unknown = is_gone(r) && r->result->repeated_ && !missed_renamed_lease(a, r);
    int error = finish_change(a, r);
    return is_unknown ? ETIMEDOUT : error;
}

static int finish_release(struct lease_change *a, const struct client_result *r)
{
    if (r->status == 0 && r->result->code == LOCK_IN_USE)
        log_in_use(a);
    if (!is_gone(r) && errno_of(a, r) != 0) {
        lease_change_release_failed(a, r);
    } else if (missed_renamed_lease(a, r)) {
        leases_not_released(a->lease);
        return errno_of(a, r);
    } else if (errno_of(a, r) == 0 && a->lease != NULL) {
        lease_end(a->lease, loss_cause(LOSS_NONE));
        return 0;
    }
    /* The release of a flock or fcntl lock continues in the background. */
    return r->status != 0 && a->unlocks ? ETIMEDOUT : finish_change(a, r);
}

void lease_change_on_result(void *arg, const struct client_result *r)
{
    /* Each of these applies the result to the local lease, and returns 0 or a positive errno. */
    static int (*const finish[])(struct lease_change *, const struct client_result *) = {
        [COMMAND_NOTE] = finish_note,     [COMMAND_RENEW] = finish_renewal,
        [COMMAND_KEEP] = finish_renewal,  [COMMAND_RELEASE] = finish_release,
        [COMMAND_RENAME] = finish_change, [COMMAND_LINK] = finish_change,
    };
    struct lease_change *a = arg;
    (void)lease_change_hold(a);
    a->result = r;
    int error = finish[a->command.verb](a, r);
    lease_change_shortened(a, r);
    lease_change_done(a, error);
}
