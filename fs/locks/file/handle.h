/* Open files of the mount.
 *
 * Each handle has a saved record (fs/host/saved/saved.h) until the kernel closes the file. Code that
 * modifies a saved field must call handle_changed(). */
#ifndef HOLDFAST_FS_LOCKS_FILE_HANDLE_H
#define HOLDFAST_FS_LOCKS_FILE_HANDLE_H

#include "fs/host/config/wait_spec.h"
#include "fs/host/job/membership.h"
#include "fs/locks/file/open_line.h"
#include "fs/locks/file/referent.h"
#include "fs/locks/file/state.h"
#include "fs/locks/file/tree_lock.h"
#include "fs/state/core/fs.h"
#include "raftstore/base/buf.h"

/* Progress of a descriptor's first pass through the file (fs/report/watch/poller.h).  The values are
 * saved. */
enum poll_reading {
    POLL_READING_DONE,   /* The first read is complete: POLLIN now reports only changes. */
    POLL_READING_OPENED, /* The file was neither read to the end nor polled yet. */
    POLL_READING_POLLED, /* Polled before it was read to the end. */
};

/* What an open in a wait directory has requested (fs/calls/wait/wait.h).  Zero for other handles. */
struct handle_wait {
    struct wait_spec spec;
    uint64_t until_boot_ns;
    uint64_t unique; /* The ID of the OPEN request, until it has succeeded. */
    uint64_t
        entry_id;     /* The file that must have the name, if the caller may not create it; or 0. */
    uint64_t walk_ms; /* Extra time for repeating the call after a signal.  Not saved. */
    bool is_final;    /* The lock request does not wait. */
    bool keeps_size;  /* No O_TRUNC of this open has reset the cached size.  Not saved. */
};

struct handle {
    struct saved saved; /* Must be first: handle_saved.c casts it to the handle. */
    uint64_t number;    /* Hash key and FUSE `fh`: the `unique` ID of the opening request. */
    unsigned n_refs;
    struct fs *fs;
    struct inode *inode; /* Holds a reference. */
    struct referent_state referent;
    /* The lease that this open acquired (holds a reference), or NULL. See handle_lease(). */
    struct lease *lease;
    struct user_charge charge; /* To the opener; counts `report`. */
    struct buf report; /* Content captured by the read at offset 0, and served to later offsets. */
    /* The offset after the latest command or note.  A report that is read from there starts there. */
    uint64_t report_start;
    struct open_line line;
    uint64_t line_writer; /* The kernel's lock owner of the process that wrote `line`. */
    bool has_report;      /* The file has been read. */
    /* The latest read returned a file's text.  Each read fetches that again, so `report` is empty. */
    bool has_contents;
    bool is_writable;
    bool closed; /* The kernel has sent RELEASE. */
    /* PID of the process that created a REFERENT_NEW_NAME; 0 if unknown. Not saved. */
    uint32_t creator_pid;
    bool is_creator; /* The open found the name free, so the kernel has checked the directory. */
    /* The opener's credentials, or empty if no check is needed (fs/locks/file/name_access.h). */
    struct buf credentials;
    uint32_t granted;           /* NEEDS_*: the access to the inode's file that was checked. */
    struct ownership ownership; /* For a lock or file that is created through this handle. */
    bool was_locked;            /* A lock was requested through this handle. */
    bool has_tried_flock;       /* fs/calls/ops/try_flock.h applies to the latest flock request. */
    bool lost; /* A lock taken through this handle was lost: ESTALE from then on. */
    /* Hash of the lock's holders (attr_lock_state()) at the last read or at open; 0 if the lock was
     * free. poll(2) compares it with the current state. */
    uint64_t seen;
    uint64_t seen_index; /* Log index at which the lock's state was last read; 0 if unknown. */
    bool has_news;       /* For poll(2): the lock has changed since the last read or the open. */
    uint64_t news_index; /* Log index of the latest change to the lock that poll(2) reports. */
    bool wanted;         /* For poll(2): the lock held through this handle has a waiter. */
    enum poll_reading reading;
    /* The inode's copy of the lock's status text for sendfile(2) and splice(2); NULL if this handle
     * does not use it. */
    struct report_snapshot *snapshot;
    struct poller *poller; /* NULL until the first poll. Not saved. */
    uint64_t poll_number;  /* The kernel's poll handle; 0 if the file was never polled. */
    struct handle_wait wait;
    struct id_list heirs;
    bool
        awaits_job; /* The kernel has released the file, but its locks stay until their job has exited. */
    struct fork_mark fork_mark;   /* That of the open, or zeros.  Not saved. */
    uint64_t opened_ino;          /* st_ino at the open. */
    LIST_HEAD(, lock_link) links; /* To its lock owners (fs/locks/flock/lock_owner.h). */
    LIST_ENTRY(handle) in_inode;  /* In inode.handles, unless `closed`. */
    LIST_ENTRY(handle) link;      /* In fs.files->handles. */
    UT_hash_handle hh;            /* In fs.files->handles_by_number. */
};

/* Create a handle with one reference, which belongs to the kernel's open file.
 *
 * @number: the `unique` ID of the opening request. If the previous daemon already created a handle
 * for that request, that handle is returned.
 * @inode: the handle takes a reference, also to `lease` unless it is NULL. */
struct handle *handle_new(struct fs *fs, uint64_t number, struct inode *inode, struct lease *lease);

/* Charge the handle to the user who has opened it. */
static inline void handle_set_user(struct handle *h, uid_t uid)
{
    user_charge_begin(&h->charge, &h->fs->usages, uid, USER_OBJECT_OPEN);
}

/* Take or drop a reference. Each request in flight holds one, because after an interrupt the file
 * can be closed before the cluster responds. */
void handle_ref(struct handle *h);
void handle_unref(struct fs *fs, struct handle *h);

/* Mark the handle as modified, so that it is saved again for a restarted daemon. */
static inline void handle_changed(struct handle *h)
{
    saved_changed(&h->fs->saved, &h->saved);
}

/* Drop the open line, so that refused text does not become part of the next note. */
void handle_discard_line(struct handle *h);

/* Mark a handle as closed once its locks are released. Requests may still refer to it. */
void handle_closed(struct handle *h);

/* Stop using the inode's report snapshot, if the handle does. */
void handle_drop_snapshot(struct handle *h);

/* Drop all snapshots of a locked inode if it is open for writing, and return true if it is.  The
 * kernel would otherwise give the report's length to a holder that seeks to the end of its empty
 * file. */
bool handles_drop_snapshots(struct fs *fs, const struct inode *inode);

/* Record that a lock request has failed.  @is_lost: it may have ended the lease nevertheless. */
void handle_end_conversion(struct handle *h, bool is_lost);

/* Return true if reads and writes always access the file's content, even while it is locked. */
static inline bool handle_is_plain(const struct handle *h)
{
    return h->fs->options->files && !tree_lock_is_at(h->inode->path);
}

/* Return true if the handle was opened in a wait directory.  Its number is that of its inode. */
static inline bool handle_is_wait(const struct handle *h)
{
    return inode_is_private(h->inode->number);
}

/* Return how /proc shows the descriptors of an open file. */
struct file_identity handle_identity(const struct handle *h);

/* Return the handle with this number, or NULL. */
struct handle *handle_find(const struct fs *fs, uint64_t number);

/* Look up the handle of a FUSE request.
 *
 * Return: NULL if the handle is unknown; the request has then been failed with ESTALE. */
struct handle *handle_of(fuse_req_t req, const struct fuse_file_info *fi);

/* Return the lease that this open acquired, or NULL if there is none or a lock or small file has
 * replaced it. */
static inline struct lease *handle_lease(const struct handle *h)
{
    return h != NULL && h->lease != NULL && !h->lease->left ? h->lease : NULL;
}

/* Restore the previous daemon's handles. Restore inodes and leases first. Return: 0. */
int handles_restore(struct fs *fs);

extern const struct saved_type handle_saved_type; /* Defined in handle_saved.c. */

#endif
