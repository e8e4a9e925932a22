/* The files and names on which this mount has flock or fcntl locks. */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_LOCK_FILE_H
#define HOLDFAST_FS_LOCKS_FLOCK_LOCK_FILE_H

#include "fs/locks/cluster/target.h"
#include "fs/locks/flock/state.h"
#include "fs/state/core/fs.h"

struct lock_request;
TAILQ_HEAD(lock_request_list, lock_request);

/* An asynchronous release that is in flight. */
struct lock_release {
    struct lock_file *file; /* Holds a reference. */
    /* The lock owner's identifying string if the whole file is released; otherwise NULL. Owned. */
    char *text;
    UT_hash_handle hh; /* In fs.flock->releases_by_text, if `text` is set. */
    LIST_ENTRY(lock_release) link;
};
LIST_HEAD(lock_release_list, lock_release);

/* A file on which this mount has flock or fcntl lock owners or pending releases. It can also be
 * just a name, because a name can be locked without a file being stored under it. */
struct lock_file {
    char *key;        /* The file ID, or the directory ID and the name. Owned. */
    char *path;       /* The path at the time of the first lock. Owned. */
    uint64_t file_id; /* The file's ID in the cluster; 0 for a name at which no file is stored. */
    struct fs *fs;
    struct lock_owner_list lock_owners; /* All attached lock owners. */
    struct lock_owner_list fcntl;       /* The fcntl owners among `lock_owners`. */
    /* Requests that met a conflict, to retry once this file's releases in flight have completed. */
    struct lock_request_list retry;
    struct lock_release_list releases;
    unsigned n_refs; /* One for each lock owner and each release. */
    /* This mount is renaming the locked name. Its locks then move to the renamed file. */
    bool is_moving;
    /* If no file is stored at the name: a reference to the name's inode, which keeps the inode
     * number stable. Otherwise NULL. */
    struct inode *inode;
    UT_hash_handle hh;
};

/* Return the lock_file of a file or name, or NULL if the mount has no locks there. */
struct lock_file *lock_file_find(const struct fs *fs, const struct target *target);

/* The same for the file or name that an inode, which may be NULL, stands for. */
struct lock_file *lock_file_of(const struct fs *fs, const struct inode *inode);

/* Iterate over the owners of a lock_file, which may be NULL. */
struct lock_owner *lock_file_first(const struct lock_file *f);
#define FOREACH_OWNER(l, f)                                                                        \
    for (struct lock_owner *l = lock_file_first(f); (l) != NULL; (l) = LIST_NEXT(l, in_file))

/* Find or create a lock_file. Does not take a reference for the caller. */
struct lock_file *lock_file_get(struct fs *fs, const struct target *target);
void lock_file_ref(struct lock_file *f);
void lock_file_unref(struct lock_file *f);

#endif
