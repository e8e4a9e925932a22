/* Acquire a lease for a request that makes a file: CREATE with O_EXCL, MKDIR, SYMLINK.
 *
 * It never waits for a lock: the kernel holds the directory while the request is unanswered. */
#ifndef HOLDFAST_FS_OPS_LEASE_ACQUIRE_H
#define HOLDFAST_FS_OPS_LEASE_ACQUIRE_H

#include "fs/core/fuse_request.h"
#include "fs/core/target.h"

struct cluster_command;

struct lease_acquire {
    struct fuse_request request;
    char *path; /* Owned. */
    uint64_t parent_id;
    fuse_ino_t parent;
    uint32_t kind; /* enum wire_kind. */
    uint32_t perm;
    gid_t gid;
    struct bytes note;               /* Until lease_acquire_start() returns. */
    uint64_t mtime_ns;               /* To be shown as mtime; 0: the time of the grant. */
    struct fuse_file_info fi;        /* CREATE: of the request. */
    struct lineage lineage;          /* Of the caller. */
    struct cluster_command *command; /* On its way; NULL once answered. */
    /* Takes over a request that is refused because the name is locked; NULL: EEXIST. */
    void (*on_conflict)(struct lease_acquire *a);
    mode_t mode;
    /* Answer with the new file.  Return: false when the kernel does not want it any more. */
    bool (*reply)(struct lease_acquire *a, struct inode *inode, struct lease *lease);
};

/* Begin.
 *
 * @mode: as the kernel gives it: the umask is applied.
 * Return: NULL: there can be no such file; the request is answered. */
struct lease_acquire *
lease_acquire_new(fuse_req_t req,
                  fuse_ino_t parent,
                  const char *name,
                  uint32_t kind,
                  mode_t mode,
                  bool (*reply)(struct lease_acquire *, struct inode *, struct lease *));

/* Ask the cluster; takes `a` over. */
void lease_acquire_start(struct lease_acquire *a);

/* Answer with an errno if nothing was answered yet, and free. */
void lease_acquire_done(struct lease_acquire *a, int error);

/* Answer with an entry: what `reply` does for MKDIR and SYMLINK. */
bool lease_acquire_reply_entry(struct lease_acquire *a, struct inode *inode, struct lease *lease);

#endif
