/* State shared by the two files that generate inotify events, and private to them.
 *
 *     inotify.c      watched files, and the end of this mount's holds
 *     inotify_dir.c  other clients' changes in directories, with -o dirwatch */
#ifndef HOLDFAST_FS_REPORT_WATCH_INOTIFY_INTERNAL_H
#define HOLDFAST_FS_REPORT_WATCH_INOTIFY_INTERNAL_H

#include "fs/report/watch/inotify.h"

#define GONE_MAX 8192u /* Number of removed files to remember. */
/* Number of recently removed files that are saved across a daemon restart, so that late cluster
 * events do not report their removal again. */
#define GONE_SAVED 64u

struct candidate; /* inotify.c */
struct watched;
struct tracked_path; /* inotify_dir.c */
STAILQ_HEAD(candidate_list, candidate);

struct gone {
    uint64_t number; /* Inode number; the hash key. */
    UT_hash_handle hh;
};

struct inotify_state {
    struct saved saved; /* Must be first. */
    struct fs *fs;
    bool closed;
    bool lacks_prune; /* The kernel has refused FUSE_NOTIFY_PRUNE. */
    uv_timer_t timer;
    uint64_t swept_ms;                  /* Loop time of the last check of all watched files. */
    struct candidate_list candidates;   /* Oldest first. */
    struct watched *watched;            /* Hash table by inode number. */
    struct subscriber all;              /* With `-o dirwatch`: the subscription to all paths. */
    struct tracked_path *tracked_paths; /* Hash table by path. */
    struct gone *gone;                  /* Hash table of removed files. */
    struct gone ring[GONE_MAX];         /* Ring buffer that stores the entries of `gone`. */
    unsigned n_gone;                    /* Total number of entries ever added. */
};

/* Return the inode if the kernel has a reference to it; otherwise NULL. */
struct inode *inotify_inode(struct fs *fs, uint64_t number);

/* Return true if the kernel caches the parent directory of `path`. Other directories cannot be
 * watched. */
bool inotify_directory_is_known(struct fs *fs, const char *path);

/* Report the deletion of a file whose hold has ended, if a watcher could receive the event.
 *
 * `path` and `mode` are used if the inode is unknown. */
void inotify_report_deleted(struct fs *fs, uint64_t number, const char *path, mode_t mode);

/* Return true if the event concerns a hold of this mount. */
bool inotify_is_own_event(const struct fs *fs, const Hf__Event *e);

/* Callbacks of the dirwatch subscription to all paths. */
void inotify_dir_on_event(struct subscriber *f, const Hf__Event *e);
void inotify_dir_on_subscription(struct subscriber *f,
                                 enum subscriptions_status news,
                                 uint64_t index);
void inotify_free_tracked_paths(struct inotify_state *w);
void inotify_restore_tracked_paths(struct inotify_state *w);

#endif
