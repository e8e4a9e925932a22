/* Open files.  Each has a record (fs/state/record.h) until the kernel closes it: whoever changes it says so by
 * handle_changed(). */
#ifndef HOLDFAST_FS_FILE_HANDLE_H
#define HOLDFAST_FS_FILE_HANDLE_H

#include "fs/core/fs.h"
#include "raftstore/base/buf.h"

/* Progress of a descriptor's first pass through the file (fs/watch/poller.h).  The values are saved. */
enum poll_reading {
    POLL_READING_DONE,   /* POLLIN reports only changes. */
    POLL_READING_OPENED, /* Not read to the end, and not polled. */
    POLL_READING_POLLED, /* Polled before it was read to the end. */
};

struct handle {
    struct saved saved; /* The first: see handle_record.c. */
    uint64_t number;    /* Key, and the kernel's `fh`: `unique` of the request that opened it. */
    unsigned n_refs;
    struct fs *fs;
    struct inode *inode; /* With a reference. */
    struct lease
        *lease;        /* That this open acquired (with a reference); NULL: none: handle_lease(). */
    struct buf report; /* What reads at offsets behind 0 see: taken by the read at 0. */
    bool has_report;   /* It was taken. */
    bool closed;       /* RELEASE has come. */
    bool is_new;       /* It made a name that is to be a file, unless it is locked. */
    uint32_t
        maker; /* Likewise: the process that did.  0: not known, as by another daemon.  Not saved. */
    bool is_making;      /* That is on its way to the cluster. */
    bool is_of_file;     /* Its locks belong to the file; otherwise to the name (LOCK_F_OR_NAME). */
    bool was_locked;     /* A lock was asked for through it. */
    bool lost;           /* A lock that was taken through it was lost: ESTALE for ever. */
    uint64_t seen;       /* poll_state() as it was last read, or when it was opened (0: free). */
    uint64_t seen_index; /* Log index of that; 0 = unknown. */
    bool has_news;       /* For poll(2): something has changed since, */
    uint64_t news_index; /*   the last time at this log index. */
    bool wanted;         /* Likewise: the held lock has a waiter. */
    enum poll_reading reading;
    /* The inode's snapshot, if this handle is one of its readers; otherwise NULL. */
    struct snapshot *snapshot;
    void (*free_poller)(struct handle *h); /* Set together with `poller`. */
    struct poller *poller;      /* Once it was polled; NULL before.  Not saved, but for: */
    uint64_t poll_number;       /* The kernel's poll handle; 0 if the file was never polled. */
    struct locker_list lockers; /* flock and fcntl locks that were taken through it first. */
    LIST_ENTRY(handle) link;    /* Of fs.handles. */
    UT_hash_handle hh;          /* Of fs.handles_by_number. */
};

/* @number: of the request that opens it.  Another daemon may have got so far with it: then it is the same.
 * @inode, @lease (may be NULL): take a reference each. */
struct handle *handle_new(struct fs *fs, uint64_t number, struct inode *inode, struct lease *lease);

/* The kernel's open file is one reference (handle_new()), a request under way another: after an
 * interrupt the file may be closed before the cluster has answered. */
void handle_ref(struct handle *h);
void handle_unref(struct fs *fs, struct handle *h);

/* Something of it was changed. */
static inline void handle_changed(struct handle *h)
{
    saved_changed(&h->fs->saved, &h->saved);
}

/* The kernel has closed it, and its locks are given back; requests may still refer to it. */
void handle_closed(struct handle *h);

/* Return: NULL: none of that number is open. */
struct handle *handle_find(const struct fs *fs, uint64_t number);

/* The open file that a request is about.
 *
 * Return: NULL: it is not known (any more), and the request was answered: ESTALE. */
struct handle *handle_of(fuse_req_t req, const struct fuse_file_info *fi);

/* The lease that this open acquired, unless it gave way to something else. */
static inline struct lease *handle_lease(const struct handle *h)
{
    return h != NULL && h->lease != NULL && !h->lease->left ? h->lease : NULL;
}

/* In another daemon, behind inodes and leases: those of the records.  Return: 0. */
int handles_restore(struct fs *fs);

extern const struct saved_type handle_saved_type; /* handle_record.c */

#endif
