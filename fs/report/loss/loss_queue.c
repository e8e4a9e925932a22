#include "fs/report/loss/loss_queue.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/flock/lease_lock.h"
#include "fs/report/control/control.h"
#include "fs/report/loss/job_signal.h"
#include "fs/report/loss/revalidate.h"
#include "fs/report/loss/stop_confirm.h"
#include "fs/report/watch/inotify.h"
#include "fs/report/watch/poller.h"
#include "raftstore/base/log.h"
#include "raftstore/wire/pack.h"

#include <inttypes.h>

#define EXIT_AT_ONCE_NS (2 * NS_PER_S)

static void report_loss(struct fs *fs, const struct lease_effect *e)
{
    const struct lease *h = e->lease;
    enum loss_reason reason = e->cause.reason;
    bool stops = job_signal_lost_lease(fs, e);
    /* A partition can hide a break until the lease's local deadline. */
    if (reason == LOSS_BROKEN || reason == LOSS_UNKNOWN || (reason == LOSS_EXPIRED && stops))
        stop_confirm_add_lease(fs, e, job_signal_has_reached(fs, e));
    if (stops)
        job_signal_send(fs, reason == LOSS_UNCONFIRMED);
    if (!e->is_known) {
        loss_log_lease(bytes_str(e->path), e->token, h->n_successors > 0 ? h->successors[0].pid : 0,
                       e->cause);
        if (e->is_relied_on)
            control_real_loss(fs, h->uid, reason);
        control_lease_lost(fs, h, e->path);
    }
    poll_wake_lease(fs, h);
    struct inode *inode = inode_of_lease(&fs->inodes, e->token);
    if (inode != NULL) /* Notify inotify watchers when the cluster confirms the loss. */
        inotify_add_candidate(fs, inode);
}

void loss_queue_drain(struct fs *fs)
{
    for (struct lease_effect *e; (e = lease_effect_take(&fs->leases.losses)) != NULL;
         lease_effect_free(e)) {
        if (e->type == LEASE_LOST)
            report_loss(fs, e);
        else if (e->type == LEASE_VACATED)
            lease_lock_wake(fs, e->lease);
        else
            stop_confirm_add_token(fs, e->path, e->token);
    }
}

static bool was_just(uint64_t boot_ns)
{
    return boot_ns != 0 && clock_boot_ns(clock_system()) - boot_ns < EXIT_AT_ONCE_NS;
}

static void release_unheld(struct fs *fs, const struct lease *h)
{
    const char *path = h->at->path;
    LOG_INFO("auto-renewed lease released: its process has exited", "path=%s token=%" PRIu64,
             log_quote(bytes_str(path)), h->token);
    if (h->is_published && !h->holder_killed) {
        cluster_leave(fs, path, h->token);
        return;
    }
    if (fs->options->files && !h->holder_killed && was_just(h->made_boot_ns))
        LOG_WARN_LIMITED("lock released because its creator exited right after creating it; to "
                         "keep lock files until they are removed, mount with -o files,persist",
                         "path=%s", log_quote(bytes_str(path)));
    if (!h->holder_killed && was_just(h->kept_boot_ns))
        LOG_WARN_LIMITED(
            "lease released because its process exited right after `keep`; if that was "
            "a subshell, write keep after the subshell has exited",
            "path=%s", log_quote(bytes_str(path)));
    cluster_release(fs, path, h->token);
}

/* A plain lease stops no job, so it needs no time for one.  Otherwise `renew 55s` of job.lock would
 * outlast a minute, and cron would skip the next run. */
static void remove_lock_delay(struct fs *fs, struct lease *h)
{
    if (h->state != LEASE_LIVE || h->lock_delay_ms == 0 || auto_renew_is_active(h) ||
        !client_has_stop_holds(fs->client))
        return;
    /* This comes first, so that a later `keep` never relies on a lock-delay that is gone. */
    lease_set_lock_delay(h, 0);
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData path = pack_binary(bytes_str(h->at->path));
    command.op = LOCK_OP_CONVERT;
    command.flags = LOCK_F_ANYWHERE | LOCK_F_NOW;
    command.mode = LOCK_EXCLUSIVE;
    command.paths = &path;
    command.n_paths = 1;
    command.token = h->token;
    /* After a failure, the lock only becomes free later. */
    (void)cluster_command(fs, &command, fs->options->timeout_ms, NULL, NULL);
}

bool loss_queue_finish(struct fs *fs)
{
    loss_queue_drain(fs);
    bool has_commands = !STAILQ_EMPTY(&fs->leases.commands);
    for (struct lease_effect *e; (e = lease_effect_take(&fs->leases.commands)) != NULL;
         lease_effect_free(e)) {
        if (e->type == LEASE_UNHELD && auto_renew_give_up(e->lease))
            release_unheld(fs, e->lease);
        else if (e->type == LEASE_NOT_RELEASED && !fs->closed)
            revalidate_lease(fs, e->lease);
        else if (e->type == LEASE_PLAIN && !fs->closed)
            remove_lock_delay(fs, e->lease);
    }
    return has_commands;
}
