/* Creates and destroys the modules of a mount's daemon (fs/state/core/fs.h), and routes the cluster's
 * events to them. */
#include "fs/state/core/fs.h"

#include "fs/calls/command/lease_reinstate.h"
#include "fs/calls/command/state.h"
#include "fs/calls/ops/ops.h"
#include "fs/calls/ops/rate_limit.h"
#include "fs/calls/ops/state.h"
#include "fs/calls/wait/wait.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/pending_commands.h"
#include "fs/locks/fence/fence.h"
#include "fs/locks/fence/lost_walk.h"
#include "fs/locks/file/dir_handle.h"
#include "fs/locks/file/handle.h"
#include "fs/locks/flock/lease_lock.h"
#include "fs/locks/flock/owner_index.h"
#include "fs/locks/flock/request.h"
#include "fs/report/cache/absent_name.h"
#include "fs/report/cache/dir_refresh.h"
#include "fs/report/cache/last_lookup.h"
#include "fs/report/cache/state.h"
#include "fs/report/control/control.h"
#include "fs/report/loss/job_signal.h"
#include "fs/report/loss/lease_rename.h"
#include "fs/report/loss/lock_lost.h"
#include "fs/report/loss/loss_queue.h"
#include "fs/report/loss/revalidate.h"
#include "fs/report/loss/stop_confirm.h"
#include "fs/report/watch/inotify.h"
#include "fs/report/watch/poller.h"
#include "fs/report/watch/state.h"
#include "fs/state/fuse/request_id.h"
#include "fs/state/fuse/request_progress.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <stdlib.h>

static void on_stop_timer(struct boot_timer *timer)
{
    struct fs *fs = timer->arg;
    if (fs->closed)
        return;
    if (job_signal_step(fs))
        ops_release_after_jobs(fs);
    if (fs->driver.on_deadline != NULL) /* The supervisor learns of the progress. */
        fs->driver.on_deadline(fs->driver.arg, 0);
}

void fs_init(struct fs *fs,
             uv_loop_t *loop,
             const struct options *options,
             const char *cluster,
             const char *dir,
             const char *host,
             struct records *records,
             struct job_journal *journal)
{
    *fs = (struct fs){
        .loop = loop,
        .options = options,
        .cluster = cluster,
        .jobs.ending = LOSS_NONE,
        .files = xcalloc(1, sizeof *fs->files),
        .flock = xcalloc(1, sizeof *fs->flock),
        .cache = xcalloc(1, sizeof *fs->cache),
        .watch = xcalloc(1, sizeof *fs->watch),
        .command = xcalloc(1, sizeof *fs->command),
        .ops = xcalloc(1, sizeof *fs->ops),
    };
    saved_init(&fs->saved, records);
    TAILQ_INIT(&fs->watch->poll_queue);
    TAILQ_INIT(&fs->flock->woken_requests);
    (void)uv_timer_init(loop, &fs->flock->wake_timer); /* Never fails. */
    (void)uv_timer_init(loop, &fs->flock->deferred_timer);
    fs->flock->wake_timer.data = fs->flock->deferred_timer.data = fs;
    fs->fences = fence_state_new(fs);
    job_signal_init(fs, journal);
    fs->jobs.stop_timer = (struct boot_timer){.cb = on_stop_timer, .arg = fs};
    fs->stop_confirm = stop_confirm_new(fs);
    fs->processes = process_table_new();
    fs->flock->owner_index = owner_index_new(fs->processes);
    fs->user_names = user_names_new();
    fs->control = control_new(fs);
    inode_table_init(&fs->inodes, &fs->saved);
    fs->inodes.has_wait_dirs = !options->no_wait_dirs;
    fs->wait = wait_new();
    fs->cache->absent_names = absent_names_new(fs);
    owner_namer_init(&fs->namer, host);
    subscriptions_init(&fs->subscriptions, loop);
    fs->revalidations = revalidate_new(fs);
    fs->cache->dir_refresh = dir_refresh_new(fs);
    fs->cache->last_lookups = last_lookups_new();
    fs->watch->inotify_state = inotify_new(fs);
    fs->watch->inotify_thread = inotify_thread_new(loop, dir, inotify_on_done, fs);
    mount_state_begin(fs);
    leases_init(&fs->leases, loop, &fs->saved, fs->processes);
    fs->leases.usages = &fs->usages;
    fs->leases.stopping = &fs->jobs.stopping;
    fs->leases.inodes = &fs->inodes;
    fs->inodes.leases = &fs->leases;
    fs->leases.has_commands = !options->files;
    fs->leases.keep_all = options->keep;
    fs->leases.margin = (struct client_lease_margin){
        options->lost_only_renewed ? options->grace_ms : 0,
        options->keep ? OPTIONS_TTL_MS : options->ttl_ms, options->kept_ttl_ms};
    fs->leases.unseen_by_uid = options->unseen_by_uid;
}

void fs_set_client(struct fs *fs, struct client *client)
{
    fs->client = client;
    fs->leases.client = client;
    fs->subscriptions.client = client;
}

static void handle_free_all(struct fs *fs)
{
    struct handle *h;
    while ((h = LIST_FIRST(&fs->files->handles)) != NULL) {
        lock_owners_forget(h);
        poll_free(h);
        handle_unref(fs, h); /* No request is pending, so the last reference is the kernel's. */
    }
}

void fs_deinit(struct fs *fs)
{
    request_ids_free(fs);
    handle_free_all(fs);
    user_rate_free(fs->ops->rate);
    stop_confirm_free(fs);
    stopping_deinit(&fs->jobs.stopping);
    free(fs->jobs.leaving.ids);
    child_cache_deinit(&fs->jobs.children);
    dir_handle_free_all(fs);
    pending_commands_end(fs);
    request_progress_free(fs);
    absent_names_free(fs->cache->absent_names);
    free(fs->revalidations);
    free(fs->fences);
    free(fs->flock->owner_index);
    lost_walk_free_all(fs);
    free(fs->cache->dir_refresh);
    last_lookups_free(fs->cache->last_lookups);
    inotify_free(fs->watch->inotify_state);
    inotify_thread_free(fs->watch->inotify_thread);
    subscriptions_deinit(&fs->subscriptions);
    leases_deinit(&fs->leases);
    inode_table_deinit(&fs->inodes);
    process_table_free(fs->processes);
    user_names_free(fs->user_names);
    wait_free(fs);
    control_free(fs->control);
    fuse_stats_deinit(&fs->fuse.stats);
    mount_state_deinit(fs);
    saved_deinit(&fs->saved);
    free(fs->files);
    free(fs->flock);
    free(fs->cache);
    free(fs->watch);
    free(fs->command);
    free(fs->ops);
}

static void on_own_event(struct fs *fs, const Hf__Event *event)
{
    if (fs->pending_commands != NULL)
        /* The event may stem from a request that has not been replayed yet.  fs_restored()
         * revalidates all leases afterwards. */
        return;
    struct lease *h = leases_find(&fs->leases, event->token);
    if (h == NULL) {
        lock_lost_on_event(fs, event);
        return;
    }
    /* A pending FUSE request may have caused this event, and its response applies the change. Until
     * then the lease must remain unchanged, because a restarted daemon would replay the request. */
    if (event->type == LOCK_EFFECT_RENAMED && h->moves_to != NULL &&
        bytes_equal(pack_bytes(event->path2), bytes_str(h->moves_to)))
        return;
    if (event->type == LOCK_EFFECT_ENDED && event->left && !h->for_request) {
        h->left = true;
        lease_changed(h);
        lease_end(h, loss_cause(LOSS_NONE));
    } else if (event->type == LOCK_EFFECT_ENDED) {
        if (event->code == LOCK_BROKEN && h->state == LEASE_RELEASING && !h->left && !h->is_taken)
            stop_confirm_add_released(fs,
                                      event); /* The break has overtaken the holder's release. */
        revalidate_gone_lease(fs, h,
                              (struct loss_cause){.reason = loss_reason_of_code(event->code),
                                                  .broken_by = pack_bytes(event->broken_by),
                                                  .break_reason = pack_bytes(event->break_reason),
                                                  .newest_token = event->fencing_token});
    } else if (event->type == LOCK_EFFECT_RENEWED) {
        leases_observed(h, client_lease_start_ns(event->deadline_ns, event->ttl_ms),
                        event->session_id, event->ttl_ms, event->deadline_ns);
        if (event->pinned) /* Also if a program on another host has renewed it with its token. */
            auto_renew_pinned(h);
    } else if (event->type == LOCK_EFFECT_RENAMED) {
        lease_renamed(fs, event->token, pack_bytes(event->path2), event->index, true);
    }
}

void fs_on_event(struct fs *fs, const Hf__Event *event)
{
    loss_queue_drain(fs); /* Losses are reported in the order in which they happen. */
    if (event->type == LOCK_EFFECT_WANTED && event->code == LOCK_CONFLICT) {
        holder_probe_respond(fs, event);
        return;
    }
    inotify_on_own_event(fs, event);
    on_own_event(fs, event);
    loss_queue_drain(fs); /* The `lost` line in `.holdfast/events` precedes the event's line. */
    subscriptions_on_event(&fs->subscriptions, event);
}

void fs_on_session(struct fs *fs, enum client_session_event event)
{
    loss_queue_drain(fs);
    if (event == CLIENT_SESSION_LOST || event == CLIENT_SESSION_ENDED) {
        fs->lost_pending_commands = true;
        mount_state_note_lost_commands(fs);
    }
    control_session(fs, event);
    lock_lost_session(fs, event);
    poll_wake_session(fs);
    /* Leases outlive their session, but the old session may have vanished because the cluster was
     * restored from a backup or bootstrapped again. */
    if (event == CLIENT_SESSION_OPENED)
        fs_on_gap(fs);
}

void fs_close(struct fs *fs)
{
    (void)loss_queue_finish(fs);
    fs->closed = true;
    absent_names_close(fs->cache->absent_names);
    wait_close(fs);
    lock_lost_close(fs);
    fence_close(fs->fences);
    control_close(fs->control);
    inotify_close(fs->watch->inotify_state);
    inotify_thread_close(fs->watch->inotify_thread);
    subscriptions_close(&fs->subscriptions);
    revalidate_close(fs->revalidations);
    dir_refresh_close(fs->cache->dir_refresh);
    poll_close(fs);
    user_rate_close(fs->ops->rate);
    lease_reinstate_close(fs);
    flock_close(fs);
    leases_close(&fs->leases);
    loss_queue_drain(fs);
}
