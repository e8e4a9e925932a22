/* The daemon's state: one per process, on one loop, one thread. */
#ifndef HOLDFAST_FS_CORE_FS_H
#define HOLDFAST_FS_CORE_FS_H

#define FUSE_USE_VERSION 312

#include "fs/config/options.h"
#include "fs/core/fuse_stats.h"
#include "fs/core/grace_period.h"
#include "fs/core/inode.h"
#include "fs/core/mkstemp_guard.h"
#include "fs/core/mount_record.h"
#include "fs/core/owner_id.h"
#include "fs/core/subscriptions.h"
#include "fs/lease/auto_renew.h"
#include "fs/lease/lease_table.h"
#include "fs/state/record.h"
#include "fs/sys/process.h"
#include "fs/sys/signal_queue.h"
#include "raftstore/client/client.h"

#include <bsd/sys/queue.h>
#include <fuse_lowlevel.h>

struct channel;
struct control;
struct handle;
struct dir_handle;
LIST_HEAD(handle_list, handle);
struct locker;
struct lock_file;
struct lock_rechecks;
struct notifier;
struct poller;
struct watchers;
LIST_HEAD(frozen_list, frozen);
LIST_HEAD(locker_list, locker);
LIST_HEAD(poller_list, poller);

/* Observers of lost locks.  fs_init() sets them, because they belong to higher layers. */
struct loss_hooks {
    void (*on_lock_lost)(struct fs *fs, const struct locker *l);
    void (*on_lease_lost)(struct fs *fs, const struct lease *lease);
    void (*wake_pollers)(struct handle *h); /* `h` may be NULL. */
};

struct fs {
    uv_loop_t *loop;
    const struct options *options;
    const char *cluster;      /* Addresses as the CLI wants them. */
    const char *dir;          /* Mount point; NULL before it is known. */
    struct saved_state saved; /* For another daemon that goes on in our place. */
    struct mount_life life;   /* What it has in common with us. */
    struct control *control;  /* `.holdfast` in the root. */
    const char *socket;       /* For programs of this host (fs/proxy/proxy.h); NULL = none. */
    char *socket_key;         /* To be shown there; owned by the relay. */
    struct fuse_stats stats;
    bool root_stale;       /* Old attributes of the root were told: see fs/ops/root_getattr.h. */
    uint64_t root_look_ms; /* Twice as long as its last answer took. */
    struct client *client;
    struct half_done *half_done;  /* uthash: requests that are between two steps. */
    struct inherited *inherited;  /* While we take the place of another daemon; else NULL. */
    struct fuse_session *session; /* While it is mounted. */
    struct channel *channel;      /* Likewise. */
    uint64_t init_unique; /* Of the kernel's first request, until it is answered; 0: none. */
    uint64_t unique;      /* The kernel's number of the message at hand. */
    uint64_t told_lease; /* Token of the lease that the next answer to the kernel gives; 0: none. */
    uint64_t told_locker; /* Number of the locker that it gives a lock to; 0: none. */
    uint64_t poll_number; /* Of the last POLL: the kernel's number of who waits. */
    bool had_session;     /* At the cluster: its level is known since. */
    struct inode_table inodes;
    struct lease_table leases;
    struct process_table *processes;
    struct handle_list handles;       /* Open files, to be freed with the mount; */
    struct handle *handles_by_number; /* uthash: the same. */
    struct dir_handle *dir_handles;   /* uthash, by number: open directories. */
    struct poller_list pollers;       /* Of open files that were polled. */
    struct lock_file *lock_files; /* uthash: files and names with flock and fcntl locks of ours. */
    struct locker *lockers_by_text;        /* uthash: by their owner at the cluster. */
    struct lock_release *releases_by_text; /* uthash: likewise. */
    uint64_t n_held[2]; /* Lockers that hold something by a hold of their own, by locker_kind. */
    LIST_HEAD(, lock_request) lock_requests; /* All of them. */
    uint64_t n_lockers_made;
    struct lock_rechecks *rechecks; /* Holds that may be gone. */
    struct path_events path_events; /* Who wants to know of others' locks. */
    struct watchers *watchers;      /* Who hears of it by inotify, */
    struct notifier *notifier;      /* and how. */
    struct owner_namer namer;
    struct user_rate *rate;    /* fs/ops/rate_limit.h; NULL = no limit. */
    uint64_t quota_log_due_ns; /* quota_log.h */
    struct name_searches name_searches;
    struct loss_hooks loss;
    struct frozen_list frozen;
    struct grace grace;
    struct signal_queue signals;
    struct process_id signaled; /* Who got the last signal for a lost lock. */
    bool closed;                /* fs_close(): the client goes, the kernel is told no more. */
    bool failed;                /* The embedded store can't go on: everything is EIO. */
    /* Carry out what the kernel has asked for by now; NULL while it is not mounted. */
    void (*take_requests)(void *arg);
    void *take_arg;
    void (*on_wake)(void *arg); /* Before a request of the kernel is read. */
    void (*on_init)(void *arg); /* The mount is usable, and another daemon could go on. */
    void *arg;
};

/* @options, @cluster, @dir (the mount point, absolute): live as long.  @host: that the mount speaks
 * for.  @records: for another daemon; NULL: there will be none. */
void fs_init(struct fs *fs,
             uv_loop_t *loop,
             const struct options *options,
             const char *cluster,
             const char *dir,
             const char *host,
             struct records *records);

/* Before the first operation; the client's callbacks need the rest first. */
void fs_set_client(struct fs *fs, struct client *client);
void fs_deinit(struct fs *fs);

/* The client's events: what happened to holds of our session, and at followed paths. */
void fs_on_event(struct fs *fs, const Hf__Event *event);

/* What became of our session. */
void fs_on_session(struct fs *fs, enum client_session_event event);

/* The mount ends; before the client is closed. */
void fs_close(struct fs *fs);

#endif
