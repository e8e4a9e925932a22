/* Open directories of the mount.  Each has a saved record, which includes its listing. */
#ifndef HOLDFAST_FS_LOCKS_FILE_DIR_HANDLE_H
#define HOLDFAST_FS_LOCKS_FILE_DIR_HANDLE_H

#include "fs/locks/file/listing.h"
#include "fs/locks/file/state.h"
#include "fs/state/core/fs.h"

struct dir_handle {
    struct saved saved;  /* Must be first: pack() casts it to the handle. */
    uint64_t number;     /* Hash key and FUSE `fh`: the `unique` ID of the OPENDIR request. */
    unsigned n_refs;     /* One for the kernel, and one for each request in flight. */
    struct inode *inode; /* Holds a reference. */
    struct user_charge charge;
    struct listing listing;
    UT_hash_handle hh; /* In fs.files->dir_handles. */
};

/* Create a directory handle with one reference.
 * @number: the `unique` ID of the OPENDIR request. */
struct dir_handle *dir_handle_new(struct fs *fs, uint64_t number, struct inode *inode, uid_t uid);
void dir_handle_ref(struct dir_handle *d);
void dir_handle_unref(struct fs *fs, struct dir_handle *d);

/* Look up the directory handle of a FUSE request.
 * Return: NULL if the handle is unknown; the request has then been failed with ESTALE. */
struct dir_handle *dir_handle_of(fuse_req_t req, const struct fuse_file_info *fi);

/* Free all directory handles after unmount. */
void dir_handle_free_all(struct fs *fs);

/* Restore the previous daemon's directory handles. Restore the inodes first. Return: 0. */
int dir_handles_restore(struct fs *fs);

#endif
