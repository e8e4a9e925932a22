/* The state of a mount's daemon.  Each process has one instance, used only by the event loop
 * thread. */
#ifndef HOLDFAST_FS_STATE_CORE_FS_H
#define HOLDFAST_FS_STATE_CORE_FS_H

#define FUSE_USE_VERSION 312

#include "fs/host/config/options.h"
#include "fs/host/job/state.h"
#include "fs/host/saved/saved.h"
#include "fs/host/sys/process.h"
#include "fs/host/sys/user_names.h"
#include "fs/host/sys/user_usage.h"
#include "fs/state/core/mount_state.h"
#include "fs/state/core/owner_id.h"
#include "fs/state/core/subscriptions.h"
#include "fs/state/fuse/state.h"
#include "fs/state/inode/dircache.h"
#include "fs/state/inode/inode.h"
#include "fs/state/inode/kernel_cache.h"
#include "fs/state/lease/auto_renew.h"
#include "fs/state/lease/lease_table.h"
#include "raftstore/client/client.h"
#include "raftstore/telemetry/user_counts.h"
#include "raftstore/tls/expiry.h"

#include <fuse_lowlevel.h>

/* The services of the program that runs the event loop: the daemon or the simulator. */
struct fs_driver {
    /* Process the FUSE requests that the kernel has already queued.  NULL while not mounted.
     * @goal: 0 in the first call, which sets it to the end of those requests.
     * Return: false if the turn's time is spent; call again with `goal` in a later turn. */
    bool (*take_requests)(void *take_arg, uint64_t *goal);
    void *take_arg;
    void (*on_wake)(void *arg); /* Called before a FUSE request is read. */
    /* Called before a command that can end a lock at this time is sent.  May be NULL. */
    void (*on_deadline)(void *arg, uint64_t boot_ns);
    void *arg;
};

struct fs {
    uv_loop_t *loop;
    struct fs_driver driver;
    struct client *client;
    const struct options *options;
    const char *cluster; /* Node addresses, in the format that the CLI accepts. */
    const char *dir;     /* Mount point; NULL before it is known. */
    const char
        *socket;      /* Path of the socket for local clients (fs/calls/proxy/proxy.h), or NULL. */
    char *socket_key; /* Key that clients of that socket present; owned by the proxy. */
    struct tls_validity tls_periods[TLS_PARTS]; /* Zeros without TLS. */
    bool closed; /* fs_close() was called: send nothing more to the kernel. */
    /* The embedded node of a standalone (`local`) mount has failed: all requests return EIO. */
    bool failed;
    uint64_t quota_log_due_ns; /* Earliest time at which quota_log() may log again. */

    struct saved_state saved; /* Records that survive a daemon restart. */
    struct process_table *processes;
    struct user_names *user_names;
    struct user_usages usages;
    struct user_counts user_counts;
    struct job_state jobs;

    struct mount_state mount_state; /* What each daemon inherits from its predecessor. */
    struct owner_namer namer;
    uint64_t n_lock_owners_made;
    struct subscriptions subscriptions; /* Subscriptions to the cluster's events, by path. */
    struct fuse_state fuse;
    struct inode_table inodes;
    struct dircache dircache;
    struct notification_queue sizes, dropped_entries;
    struct lease_table leases;

    /* The state of the higher layers.  Only they know these types. */
    /* Cluster commands that the previous daemon left in flight; NULL except during recovery. */
    struct pending_commands *pending_commands;
    bool lost_pending_commands; /* Their session was lost, so their results may be too. */
    struct file_state *files;
    struct flock_state *flock;
    struct fence_state *fences;   /* Recent losses of locks. */
    struct lost_walk *lost_walks; /* uthash: threads whose current call must fail. */
    struct revalidation_queue *revalidations;
    struct stop_confirm *stop_confirm;
    struct cache_state *cache;
    struct watch_state *watch;
    struct control *control;
    struct mount_commands *command;
    struct ops_state *ops;
    struct wait_state *wait;
};

/* Initialize the daemon's state.  `options`, `cluster` and `dir` must outlive `fs`.
 *
 * @dir: the absolute mount point.
 * @host: the host name that the mount reports.
 * @records: storage that survives a daemon restart; NULL if the daemon cannot be restarted.
 * @journal: shared with the supervisor. */
void fs_init(struct fs *fs,
             uv_loop_t *loop,
             const struct options *options,
             const char *cluster,
             const char *dir,
             const char *host,
             struct records *records,
             struct job_journal *journal);

/* Set the cluster client, before the first operation.  This is separate from fs_init() because the
 * client's callbacks need an initialized `fs`. */
void fs_set_client(struct fs *fs, struct client *client);
void fs_deinit(struct fs *fs);

/* Handle a cluster event about a hold of the mount's session or about a subscribed path. */
void fs_on_event(struct fs *fs, const Hf__Event *event);

/* Handle a change in the state of the mount's session. */
void fs_on_session(struct fs *fs, enum client_session_event event);

/* Begin the shutdown of the mount.  Call before closing the client. */
void fs_close(struct fs *fs);

#endif
