/* Serves READDIR from a listing (fs/locks/file/listing.h), and fetches its pages from the cluster. */
#ifndef HOLDFAST_FS_LOCKS_FILE_LISTING_READ_H
#define HOLDFAST_FS_LOCKS_FILE_LISTING_READ_H

#include "fs/locks/cluster/target.h"
#include "fs/locks/file/listing.h"
#include "fs/state/core/fs.h"

/* An open directory of the mount, or one below `.holdfast/locks`. */
struct listing_source {
    struct listing *listing;
    void *handle;                /* The open directory.  The request takes over one reference. */
    ino_t number, parent_number; /* The inode numbers of "." and "..". */
    bool may_be_lock;            /* It may be a lock that appears as an empty directory. */
    struct target (*target)(const void *handle);
    /* Return the inode number and type of a listed path. */
    struct listing_entry (*describe)(const struct fs *fs, const char *path, const Hf__Node *node);
    void (*unref)(struct fs *fs, void *handle);
};

/* Reply to READDIR with up to `size` bytes of the entries from `off` on. */
void listing_read(fuse_req_t req, const struct listing_source *source, size_t size, off_t off);

#endif
