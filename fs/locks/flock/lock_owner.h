/* Tracks the owners of flock and fcntl locks on this mount, and the byte ranges that they hold.
 *
 * A struct lock_owner is one owner's state on one file, or on one name that has no stored file.
 * The owner of a flock or F_OFD_* lock is the open file (struct handle).  The owner of any other
 * fcntl lock is the process's file table.
 *
 * The cluster records a granted lock as a "hold", which lasts as long as the mount's session.  It
 * identifies the owner by an "owner string" (fs/state/core/owner_id.h).  A string is never reused, so a
 * release that is still in flight cannot remove a later lock of the same open file or process.
 *
 * Links: a struct lock_link connects an owner to an open file through which it was granted a lock.
 * The link lasts until the owner's last range is unlocked or, if the locks are lost, until the file
 * is closed.  Only an fcntl owner can have several links, because a process can open a file twice.
 * An owner without ranges keeps one link, to the file through which it requests or last held a lock.
 * An owner that has a link is "attached".
 *
 * Adoption: a program can create a lease, such as an O_EXCL lock file, and then call flock() on it.
 * The lease already excludes other clients, so the owner "adopts" it and needs no hold of its own
 * (lease_lock.h).
 *
 * Covering: one process's flock and fcntl locks on one descriptor must not conflict.  If the first
 * owner holds the whole file exclusively, it "covers" the second, which shares its owner string and
 * has no hold of its own.  While the covered owner holds any range, the covering owner's hold stays
 * unchanged in the cluster, even after an unlock or close.
 *
 * Jobs: after a lock is lost, the mount can stop the processes that work under it, its "job".  No
 * close releases the lock until they have exited (fs/host/job/stopping.h).
 *
 * "Saved" fields survive a restart of the daemon (fs/host/saved/saved.h). */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_LOCK_OWNER_H
#define HOLDFAST_FS_LOCKS_FLOCK_LOCK_OWNER_H

#include "fs/locks/cluster/target.h"
#include "fs/locks/file/handle.h"
#include "fs/locks/flock/byte_ranges.h"
#include "fs/locks/flock/lock_file.h"
#include "fs/state/fuse/fuse_request.h"

enum lock_owner_kind { LOCK_OWNER_FLOCK, LOCK_OWNER_FCNTL };

/* Whether the program knows that its locks are lost.  After it was notified, the loss is final: the
 * locks do not become valid again, even if the session resumes. */
enum loss_notice {
    NOTICE_NONE,
    NOTICE_REPORTED, /* A call has reported the loss, or the program will be killed for it. */
    NOTICE_DISMISSED, /* It has since unlocked, so fs/locks/fence/fence.h no longer rejects its changes. */
};

/* Whether a lock is still at the path where it was granted. */
enum lock_place {
    PLACE_SAME,
    PLACE_UNKNOWN, /* The lock was restored after a restart of the daemon. */
    PLACE_MOVED,   /* The locked file was renamed. */
};

/* A lock on the descriptor of an O_EXCL lease can replace that lease.  A later `renew` or `keep`
 * command turns the lock back into a lease (fs/calls/command/lease_reinstate.h). */
enum replacement {
    REPLACEMENT_NONE,
    REPLACEMENT_DONE,    /* The owner replaced a lease, and has held a range ever since. */
    REPLACEMENT_UNDOING, /* The command that restores the lease is in flight. */
};

struct lock_link {
    struct lock_owner *owner;
    struct handle *handle;
    TAILQ_ENTRY(lock_link) in_owner;
    LIST_ENTRY(lock_link) in_handle;
};

/* Assign each lock owner of the open file `h` to `l`.  The loop must not remove a link. */
#define FOREACH_LINKED_OWNER(l, h)                                                                 \
    for (const struct lock_link *link_ = LIST_FIRST(&(h)->links);                                  \
         link_ != NULL && ((l) = link_->owner) != NULL; link_ = LIST_NEXT(link_, in_handle))

struct lock_owner {
    struct saved saved; /* State saved for a daemon restart. Must be the first member. */
    uint64_t number;    /* Unique within the mount; never reused. */
    /* Reference count: one while attached to a handle, one for each pending request, and one from
     * an owner that shares this one's hold. */
    unsigned n_refs;
    enum lock_owner_kind kind;
    struct lock_file *file;
    uint64_t kernel_owner; /* The kernel's ID of the owner (fuse_file_info.lock_owner). */
    TAILQ_HEAD(lock_link_list, lock_link) links; /* Oldest first.  Owned. */
    struct handle *handle; /* The open file of the first link; NULL once the owner is detached. */
    char *text;            /* The owner string.  Owned. */
    struct byte_ranges ranges; /* The ranges that were granted to the program. */
    uint64_t token;            /* Fencing token of the latest grant. */
    /* The pinned lease that backs this owner's locks (holds a reference), or NULL. */
    struct lease *adopted;
    enum replacement replacement;
    /* While a command that replaces the lock with a lease has no result: the time at which the lock
     * is lost, because that lease could expire.  Otherwise 0. */
    uint64_t reinstate_by_boot_ns;
    /* The owner whose whole-file lock this one shares (holds a reference), or NULL. */
    struct lock_owner *covered_by;
    struct lock_owner *covers; /* The owner that shares this one's whole-file lock, or NULL. */
    /* The path that commands use, together with `parent_id`. Fixed while ranges are held. Owned. */
    char *path;
    uint64_t parent_id;
    /* ID of the file on which the cluster granted this owner's lock, if that is not `file`;
     * otherwise 0. The two can differ because a request by name waits for the file that has the
     * name, and follows that file when it is renamed. */
    uint64_t granted_file_id;
    enum lock_scope scope; /* Copied from the descriptor when the owner was last idle. */
    enum lock_place place; /* Not saved. */
    UT_hash_handle
        hh;    /* In fs.flock->lock_owners_by_text, unless the owner shares another's hold. */
    bool lost; /* The owner's locks are lost: the session expired, or an operator broke the lock. */
    enum loss_notice notice;
    /* For deadlock detection: the thread that requested all current locks, as lock_request_agent()
     * identifies it.  0 if several threads did. */
    uint64_t agent;
    uid_t uid;                 /* User of the latest lock request. */
    struct process_id process; /* Process of the latest lock request; {0, 0} if unknown. */
    struct job_origin origin;  /* Time and session of the first request for these locks. */
    unsigned n_successors;     /* Length of `successors`. */
    /* `process`, then its ancestors, nearest first.  The first of them that still runs is the
     * "actor": it and its descendants may use the lock.  Owned. */
    struct process_id *successors;
    /* The actor just before the mount sent the signal for a lost session.  Not saved. */
    struct process_id signaled;
    struct job_mark mark; /* Identifies the job that must exit before the locks are released. */
    /* The file is closed, and the locks remain only until their job has exited.  Lookups by
     * `kernel_owner` skip this owner, because the kernel may have reused that ID. */
    bool is_closed;
    /* Since its latest grant, the program has tried to unlock all ranges, successfully or not. */
    bool is_unlocked;
    /* After a final loss, the lost ranges lie within lost_start..RANGE_END - lost_end_inverted.  Two
     * zeros thus mean the whole file.  Not saved. */
    uint64_t lost_start, lost_end_inverted;
    unsigned n_unlinks; /* Removals in flight that also release the locks. */
    bool visited;       /* `requests` is being iterated. */
    /* Number of requests that the kernel no longer waits for (EINTR, ETIMEDOUT) but that are still
     * in progress in the cluster. */
    unsigned n_orphans;
    struct lock_request_list requests; /* All pending requests of this owner. */
    /* The owner's place in the index by process (owner_index.h).  Not saved. */
    struct actor *actor;
    unsigned n_exited; /* Number of `successors` before the actor. */
    LIST_ENTRY(lock_owner) in_actor;
    LIST_ENTRY(lock_owner) in_inherited;
    LIST_ENTRY(lock_owner) in_lost; /* In fs.flock->lost_owners; see lock_owner_set_lost(). */
    LIST_ENTRY(lock_owner) in_file;
    LIST_ENTRY(lock_owner) in_fcntl; /* In lock_file.fcntl. */
    LIST_ENTRY(lock_owner) in_lease; /* In lease.lockers. */
};

/* Move lock owners from the lock_file of `name` to that of `file`, after a file was stored under
 * the name.  Only the owners whose inode is bound to that file's ID move.  If this mount is renaming
 * the name, the inodes of all owners that hold a lock are bound first. */
void lock_owners_bind(struct fs *fs, const struct target *name, const struct target *file);

/* Record that a successful rename has moved the locks of a name together with its file. */
void lock_owners_leave_name(struct lock_file *name);

/* Return the file or name that a lock owner's commands address. */
struct target lock_owner_target(const struct lock_owner *l);

/* Record the file on which the cluster has granted a request (0: a name without a file). */
void lock_owner_granted_on(struct lock_owner *l, uint64_t file_id);

/* Point an idle lock owner (no ranges, no commands in flight) at the file that `h` refers to. */
void lock_owner_retarget(struct lock_owner *l, const struct handle *h);

/* Return the lock owner that `text` identifies in the cluster, whether or not it holds a range; or
 * NULL. */
struct lock_owner *lock_owner_with_text(const struct fs *fs, struct bytes text);

/* Return the lock owner that holds a range under this owner string, or NULL. If two owners share
 * one hold, and thus the string, the result may be either. */
struct lock_owner *lock_owner_find_holder(const struct fs *fs, struct bytes text);

/* If a release of all holds under this owner string is in flight, return their file, and otherwise
 * NULL.  The cluster may still list those holds. */
struct lock_file *lock_owner_releasing(const struct fs *fs, struct bytes owner);

/* Return true if this mount has given up all flock and fcntl holds under this owner string.  A
 * response can list them even after their release has completed, because responses are reordered. */
bool lock_owner_is_closed(const struct fs *fs, struct bytes owner);

/* Set the string that identifies this lock owner in the cluster. Takes ownership of `text`, which
 * may be NULL. */
void lock_owner_set_text(struct lock_owner *l, char *text);

/* Return the lock owner for a request on handle `h`, or NULL if none exists yet.
 *
 * The kernel identifies an open file by its address, and sends RELEASE late, so a closed file may
 * have had the same ID. flock owners are therefore looked up by link; fcntl owners also by file.
 */
struct lock_owner *
lock_owner_find(const struct handle *h, enum lock_owner_kind kind, uint64_t kernel_owner);

/* Like lock_owner_find(), for an unlock or a close.  If the descriptor's lease has ended or its name
 * was removed, only its linked owners are found, because a later lock of that name is on another
 * file.  Descriptors that opened the same existing lease still count as descriptors of one file. */
struct lock_owner *lock_owner_find_to_release(const struct handle *h,
                                              enum lock_owner_kind kind,
                                              uint64_t kernel_owner);

/* Create and attach a lock owner. Its one reference is dropped by lock_owner_detach(). */
struct lock_owner *lock_owner_new(struct handle *h,
                                  enum lock_owner_kind kind,
                                  uint64_t kernel_owner,
                                  struct process_id caller);

/* Allocate a detached lock owner with one reference, for example to restore a saved one. The caller
 * fills it in. If the caller sets `handle` and calls lock_owner_attach(), the reference passes to
 * the file. */
struct lock_owner *lock_owner_alloc(struct fs *fs,
                                    const struct target *target,
                                    enum lock_owner_kind kind,
                                    uint64_t kernel_owner);
void lock_owner_attach(struct lock_owner *l);

/* Mark the lock owner as modified, so that it is saved again for a daemon restart
 * (fs/host/saved/saved.h). */
void lock_owner_changed(struct lock_owner *l);

/* Record that the program holds the bytes start..end in `mode` (RANGE_NONE: not at all).  When the
 * last range is unlocked, an owner that is not lost keeps only one link. */
void lock_owner_set(struct lock_owner *l, uint64_t start, uint64_t end, enum range_mode mode);

/* Set `lost`, and add the owner to fs.flock->lost_owners or remove it. */
void lock_owner_set_lost(struct lock_owner *l, bool is_lost);

/* Raise `notice` to at least this value. */
void lock_owner_notify(struct lock_owner *l, enum loss_notice notice);

/* Detach all lock owners of a handle after unmount, without releasing their locks. */
void lock_owners_forget(struct handle *h);

/* Link an attached owner to `h`.  Call before recording a range that is granted through `h`.  An
 * owner without ranges gives up its previous link. */
void lock_owner_link(struct lock_owner *l, struct handle *h);

/* Remove the link of an open file after its last close.  The owner's ranges stay with its other
 * files, which exist if the kernel has reused the ID of an open file.  (FLUSH has already released a
 * process's fcntl locks.)
 *
 * Return: false if this is the owner's only link, which stays until lock_owner_detach(). */
bool lock_owner_unlink(struct lock_link *link);

static inline bool lock_owner_has_several_links(const struct lock_owner *l)
{
    return TAILQ_FIRST(&l->links) != TAILQ_LAST(&l->links, lock_link_list);
}

/* Call `visit` for each open file that is linked to the owner. */
void lock_owner_each_handle(const struct lock_owner *l, void (*visit)(struct handle *h));

/* Return the lock owner of `h` whose lock a new lock of this kind can share, or NULL. That owner
 * must be of the other kind (flock or fcntl), belong to the same process, and hold the whole file
 * exclusively. */
struct lock_owner *lock_owner_find_covering(const struct handle *h,
                                            enum lock_owner_kind kind,
                                            struct process_id process);

/* Let `l` share the hold and the owner string of `on`. */
void lock_owner_cover(struct lock_owner *l, struct lock_owner *on);

/* Stop `l` from sharing another owner's hold, and give it a new owner string. Does nothing if `l`
 * shares none. */
void lock_owner_uncover(struct lock_owner *l);

/* Return true if the owner has, has lost or is requesting a lock, or if another shares its hold. */
static inline bool lock_owner_is_in_use(const struct lock_owner *l)
{
    return l->ranges.n > 0 || l->lost || l->covers != NULL || !TAILQ_EMPTY(&l->requests);
}

/* Return true if the owner has adopted a pinned lease, which is one that a `renew` or `keep` command
 * has protected from being replaced by a lock (lease_lock.h). */
static inline bool lock_owner_locks_lease(const struct lock_owner *l)
{
    return l->adopted != NULL;
}

/* Return true if no close may release the owner's locks yet, because their job is being stopped. */
static inline bool lock_owner_awaits_job(const struct lock_owner *l)
{
    return l->ranges.n > 0 && stopping_keeps(&l->file->fs->jobs.stopping, &l->mark);
}

/* Drop the owner's locks on a pinned lease, if it has any. */
void lock_owner_unlock_lease(struct lock_owner *l);

/* Remove a lock owner from its file and handle. Pending requests keep it allocated. */
void lock_owner_detach(struct lock_owner *l);

void lock_owner_ref(struct lock_owner *l);
void lock_owner_unref(struct lock_owner *l);

/* Give the lock owner a new identity in the cluster, so that commands in flight under the old owner
 * string cannot affect later locks. */
void lock_owner_reset_text(struct lock_owner *l);

/* Record the locking user and process, to authorize later requests and to know which process to
 * signal if the lock is lost (mount option lost=). */
void lock_owner_set_process(struct lock_owner *l, uid_t uid, struct process_id process);

/* Return true if the lock owner holds a flock or fcntl range that is not backed by an O_EXCL lease.
 */
bool lock_owner_holds(const struct lock_owner *l);

/* Return true if the owner's locks are still valid. If they are not, the caller must report the
 * loss to the program, because this call marks the program as notified. */
[[nodiscard]] bool lock_owner_check(struct lock_owner *l);

/* Return true if a process with this uid and ancestry may act for the lock owner. The rules are
 * those for leases (fs/state/lease/lease_table.h). */
bool lock_owner_authorized(const struct lock_owner *l, uid_t uid, const struct lineage *caller);

/* Return a lock owner that holds a lock on `target` and that the caller may act for, or NULL. The
 * caller needs the same uid, and must be the locking process or its descendant. After that process
 * exits, its nearest running ancestor takes its place. */
struct lock_owner *lock_owner_find_authorized(struct fs *fs,
                                              const struct target *target,
                                              uid_t uid,
                                              const struct lineage *caller);

/* Return a lock owner of this handle that holds a flock or fcntl range not backed by a lease, or
 * NULL. */
struct lock_owner *lock_owner_of_handle(const struct handle *h);

/* Return the lock owner whose lock protects a change to `inode`, such as a write, or NULL.
 *
 * @h: the descriptor.  If it is NULL, the owner is one that the request's caller may act for. */
struct lock_owner *lock_owner_of_change(const struct fuse_request *r,
                                        const struct inode *inode,
                                        const struct handle *h);

/* Return true if the owner is linked to a descriptor of the inode. */
bool lock_owner_uses_inode(const struct lock_owner *l, const struct inode *inode);

/* Return a lock that the caller or an ancestor holds through any descriptor of a lease, or NULL. */
struct lock_owner *lock_owner_of_lease_inode(struct fs *fs,
                                             const struct inode *inode,
                                             uid_t uid,
                                             const struct lineage *caller);

/* Return true if an open file of this inode holds a flock or fcntl lock. */
bool lock_owners_on_inode(const struct fs *fs, const struct inode *inode);

/* Return true if a lease has been renamed to `path`, and a descriptor of its inode has since locked
 * the vacated name.  That inode then represents the old name, and must not move to `path`. */
bool lock_owners_keep_inode(const struct fs *fs, const struct inode *inode, const char *path);

#endif
