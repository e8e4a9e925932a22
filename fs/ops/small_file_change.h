/* Change a small file for a caller: what stands at a path though nobody holds it.
 *
 * The kernel has checked the modes (default_permissions).  A cluster with older nodes knows no such
 * files (fs_has_files()). */
#ifndef HOLDFAST_FS_OPS_SMALL_FILE_CHANGE_H
#define HOLDFAST_FS_OPS_SMALL_FILE_CHANGE_H

#include "fs/core/fuse_request.h"
#include "fs/core/target.h"
#include "raftstore/base/buf.h"

struct handle;

struct file_change {
    struct fuse_request request;
    struct target target;     /* A copy. */
    struct target to;         /* LINK and RENAME: the new name, a copy; else its path is NULL. */
    struct buf text;          /* WRITE: copied, since the kernel's is gone when the answer comes. */
    struct inode *inode;      /* That is changed, with a reference; or NULL. */
    struct handle *handle;    /* Through which, with a reference; or NULL. */
    uint64_t context;         /* For on_done. */
    fuse_ino_t new_parent;    /* RENAME. */
    uint64_t replaced_token;  /* RENAME: of the caller's lease on the new name; or 0. */
    struct fuse_file_info fi; /* OPEN: the answer. */
    int without;              /* REMOVE: the answer where there is no file. */
    uint32_t code;            /* enum wire_code, once it was answered. */
    uint64_t file_id;         /* Once it is done: the file, if the cluster names it. */
    /* Done: 0 or a positive errno.  What it does not answer is answered with `error`. */
    void (*on_done)(struct file_change *c, int error);
};

/* At this path?  None ever stands at that of a tree lock. */
bool fs_has_files_at(const struct fs *fs, const char *path);

/* @target: copied.  @inode, @handle: may be NULL. */
struct file_change *file_change_new(fuse_req_t req,
                                    const struct target *target,
                                    struct inode *inode,
                                    struct handle *handle,
                                    void (*on_done)(struct file_change *c, int error));

/* Send it; takes `c` over.  The paths, the text and, of a WRITE, the attributes that a new file has
 * are filled in. */
void file_change_send(struct file_change *c, Hf__Command *command);

/* Nothing is sent after all: it ends, with an errno. */
void file_change_end(struct file_change *c, int error);

/* WRITE, as far as it is the same for all: which file is meant, and may it be made? */
void file_change_fill(struct file_change *c, Hf__Command *command);

/* Warn if a holder overwrites contents of which it could read only the report. */
void file_change_check_overwrite(struct inode *inode);

/* The file of this inode is known now. */
void file_change_take_id(struct file_change *c);

#endif
