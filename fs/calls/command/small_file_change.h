/* Sends commands that modify a small file: a file that is stored in the cluster and exists whether
 * or not it is locked.
 *
 * The kernel has already checked the permission bits (default_permissions). */
#ifndef HOLDFAST_FS_CALLS_COMMAND_SMALL_FILE_CHANGE_H
#define HOLDFAST_FS_CALLS_COMMAND_SMALL_FILE_CHANGE_H

#include "fs/locks/cluster/target.h"
#include "fs/state/fuse/fuse_request.h"
#include "raftstore/base/buf.h"

struct handle;
struct lock_owner;

struct file_change {
    struct fuse_request request;
    struct target target;    /* The file or name to change; an owned copy. */
    struct target to;        /* LINK, RENAME: a copy of the new name; otherwise its path is NULL. */
    struct buf text;         /* WRITE: a copy of the data, because the kernel's buffer is reused. */
    struct buf credentials;  /* The caller's, for a change without a descriptor. */
    struct inode *inode;     /* The inode to change (holds a reference), or NULL. */
    struct handle *handle;   /* The open file (holds a reference), or NULL. */
    uint64_t context;        /* Passed through to on_done. */
    fuse_ino_t new_parent;   /* RENAME: the destination directory. */
    uint64_t replaced_token; /* RENAME: token of the caller's lease on the new name, or 0. */
    struct fuse_file_info fi; /* OPEN: the file info for the reply. */
    /* The owner of the lock under which the change is made (holds a reference), or NULL. */
    struct lock_owner *holder;
    bool unlocks;     /* The change is a REMOVE that releases the lock of `holder`. */
    bool is_replayed; /* A previous daemon may have sent the change. */
    /* The mount has refused the change: it addresses a lease, but the caller holds only the name. */
    bool bypasses_name_lock;
    struct stat attr;  /* SETATTR: the new attributes. */
    uint64_t mtime_ns; /* SETATTR: the new mtime, or 0. */
    int to_set;        /* SETATTR: the FUSE_SET_ATTR_* bits of those that change. */
    off_t offset;      /* WRITE: the position, or -1 to append. */
    uint64_t index;    /* The change has not run before this log index. */
    uint32_t code;     /* The response's enum lock_code. */
    uint64_t file_id;  /* The file's ID, if the response has one. */
    /* Completion callback, called with 0 or a positive errno. If it sends no FUSE reply, `error` is
     * sent as the reply. */
    void (*on_done)(struct file_change *c, int error);
};

/* Allocate the state of a change to a stored file, for file_change_send(). `target` is copied;
 * `inode` and `handle` may be NULL. */
struct file_change *file_change_new(fuse_req_t req,
                                    const struct target *target,
                                    struct inode *inode,
                                    struct handle *handle,
                                    void (*on_done)(struct file_change *c, int error));

/* Fill in the command's paths, data and default mtime, and send it. Takes ownership of `c`. */
void file_change_send(struct file_change *c, Hf__Command *command);

/* Complete a change: call c->on_done with `error`, send `error` as the FUSE reply unless the
 * callback has replied, and free `c`. */
void file_change_end(struct file_change *c, int error);

/* Fill in the common part of a WRITE command: which file it addresses, and whether it may create
 * it. */
void file_change_fill(struct file_change *c, Hf__Command *command);

/* Make a command conditional on the caller's access, if the kernel may have checked another file
 * (fs/locks/file/name_access.h).  file_change_fill() requires write permission. */
void file_change_require(struct file_change *c, uint32_t needs, Hf__Command *command);

/* Make a WRITE conditional on the lock or lease under which the caller changes the file, if any.
 * Return: 0, or a positive errno if that hold is known to have ended. */
[[nodiscard]] int file_change_fence(struct file_change *c, Hf__Command *command);

/* Return the errno of a change whose lock is lost: ESTALE, or ETIMEDOUT if the previous
 * daemon may have run it. */
int file_change_lost_errno(const struct fs *fs);

/* Bind the inode to the file ID from a successful response. */
void file_change_take_id(struct file_change *c);

#endif
