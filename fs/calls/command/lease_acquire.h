/* Acquires a lease for a FUSE request that creates a name: CREATE with O_EXCL, MKDIR or SYMLINK.
 *
 * The request never waits for the lock, because the kernel may keep the directory locked until the
 * reply. */
#ifndef HOLDFAST_FS_CALLS_COMMAND_LEASE_ACQUIRE_H
#define HOLDFAST_FS_CALLS_COMMAND_LEASE_ACQUIRE_H

#include "fs/locks/cluster/target.h"
#include "fs/state/fuse/fuse_request.h"

struct lease_acquire {
    struct fuse_request request;
    char *path; /* Owned. */
    uint64_t parent_id;
    fuse_ino_t parent;
    uint32_t kind; /* enum lock_kind. */
    uint32_t perm;
    gid_t gid;
    uint64_t lock_delay_ms;
    struct bytes note;        /* Must stay valid until lease_acquire_start() returns. */
    uint64_t mtime_ns;        /* The file's mtime; 0 means the time of the grant. */
    struct fuse_file_info fi; /* CREATE only: the request's file info. */
    struct lineage lineage;   /* The calling process and its ancestors. */
    /* Called if the name is already locked or the policy denies the lease, and then owns the
     * request. If NULL, the request fails with EEXIST or EACCES. */
    void (*on_conflict)(struct lease_acquire *a);
    mode_t mode;
    /* Reply with the new file. Return: false if the kernel no longer waits for the reply. */
    bool (*reply)(struct lease_acquire *a, struct inode *inode, struct lease *lease);
};

/* Prepare to acquire a lease on `name` in the directory `parent`.
 *
 * @mode: from the kernel, with the umask applied.
 * Return: NULL if the name is invalid or not permitted; the request has then been failed. */
struct lease_acquire *
lease_acquire_new(fuse_req_t req,
                  fuse_ino_t parent,
                  const char *name,
                  uint32_t kind,
                  mode_t mode,
                  bool (*reply)(struct lease_acquire *, struct inode *, struct lease *));

/* Fill in the holder and the duration of a request for a lease.  The command points into `owner`. */
void lease_acquire_fill(const struct fuse_request *r,
                        struct process_id process,
                        struct buf *owner,
                        Hf__Command *command);

/* Send the command to the cluster. Takes ownership of `a`. */
void lease_acquire_start(struct lease_acquire *a);

/* Reply with `error` unless a reply was already sent, and free `a`. */
void lease_acquire_done(struct lease_acquire *a, int error);

/* The `reply` callback for MKDIR and SYMLINK: replies with a directory entry. */
bool lease_acquire_reply_entry(struct lease_acquire *a, struct inode *inode, struct lease *lease);

/* Return whether the user may have another lease on this mount (fs/host/sys/user_usage.h). */
bool lease_acquire_admits(const struct fs *fs, uid_t uid);

#endif
