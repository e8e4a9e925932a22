/* The owners of flock and fcntl locks on this mount, and the ranges that they hold.
 *
 * A lock owner is one owner on one file, or on one name without a file. For flock it is the open
 * file; for fcntl it is the owner that the kernel reports (a process's file table, or the open file
 * for F_OFD_*). Its holds are bound to the mount's session. Each lock owner has an owner text that
 * is never reused, so a release in flight cannot hit a later lock of the same open file or process.
 *
 * Links: an open file carries an owner's locks from a grant through that file until the owner's last
 * range ends, or until the close if the locks are lost.  Only an fcntl owner can have several links.
 * An owner without ranges keeps one, to the file through which it requests or has held its locks.
 *
 * Adoption: a lock owner can adopt its caller's lease (lease_lock.h, and below feature level 2
 * fs/compat/flock/lease_adoption.h).  It then needs no hold of its own in any mode.
 *
 * Covering: flock and fcntl locks of the same descriptor and process must not conflict. If the
 * first owner holds the whole file exclusively, it covers the second, which shares its owner text
 * and has no hold of its own. While the covered owner holds any range, the covering owner's hold
 * stays unchanged in the cluster, even after an unlock or close. */
#ifndef HOLDFAST_FS_FLOCK_LOCK_OWNER_H
#define HOLDFAST_FS_FLOCK_LOCK_OWNER_H

#include "fs/cluster/target.h"
#include "fs/file/handle.h"
#include "fs/flock/byte_ranges.h"
#include "fs/flock/lock_file.h"
#include "fs/fuse/fuse_request.h"

enum lock_owner_kind { LOCK_OWNER_FLOCK, LOCK_OWNER_FCNTL };

/* What the program knows of the loss of its locks.  A loss that was reported, or for which the program
 * will be killed, is final.  An unlock dismisses it, which ends the fence. */
enum loss_notice { NOTICE_NONE, NOTICE_REPORTED, NOTICE_DISMISSED };

/* Whether a lock is still at the path where it was granted.  That is unknown for a lock from before
 * the daemon started. */
enum lock_place { PLACE_SAME, PLACE_UNKNOWN, PLACE_MOVED };

/* Whether an owner has held a range ever since it replaced the lease of its descriptor, and whether
 * a command that turns the lock into a lease again is in flight. */
enum replacement { REPLACEMENT_NONE, REPLACEMENT_DONE, REPLACEMENT_UNDOING };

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
    char *text;            /* The string that identifies this owner in the cluster. Owned. */
    struct byte_ranges ranges; /* The ranges that were granted to the program. */
    uint64_t token;            /* Fencing token of the latest grant. */
    /* The O_EXCL lease that backs this owner's locks (holds a reference), or NULL. */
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
    enum lock_scope scope; /* That of the descriptor when the owner was last idle. */
    /* The lock began below feature level 4.  It is tied to its path, also after an upgrade. */
    bool by_path;
    enum lock_place place; /* Not saved. */
    UT_hash_handle hh;     /* In fs.lock_owners_by_text, unless the owner shares another's hold. */
    bool lost; /* The owner's locks are lost: the session expired, or an operator broke the lock. */
    enum loss_notice notice;
    /* lock_request_agent() of the thread that requested all current locks; 0 if several did. */
    uint64_t agent;
    uid_t uid;                 /* User of the latest lock request. */
    struct process_id process; /* Process of the latest lock request; {0, 0} if unknown. */
    struct job_origin origin;  /* Of the request that began the current locks. */
    unsigned n_successors;     /* Length of `successors`. */
    /* The processes that may act for the lock: `process`, then its ancestors, nearest first.
     * Owned. */
    struct process_id *successors;
    /* The process that acted for the lock before the signal for a lost session.  Not saved. */
    struct process_id signaled;
    struct job_mark mark;
    /* Only a stopping job keeps the locks.  No request finds the owner, because the kernel reuses IDs. */
    bool is_closed;
    /* Since its latest grant, the program has requested to unlock everything, perhaps in vain. */
    bool is_unlocked;
    uint64_t lost_start, lost_end_inverted; /* Enclose the ranges of a final loss.  Not saved. */
    unsigned n_unlinks;                     /* Removals in flight that also release the locks. */
    bool visited;                           /* `requests` is being iterated. */
    /* Number of requests that the kernel no longer waits for (EINTR, ETIMEDOUT) but that are still
     * in progress in the cluster. */
    unsigned n_orphans;
    struct lock_request_list requests; /* All pending requests of this owner. */
    /* The owner's place in the index by process (owner_index.h).  Not saved. */
    struct actor *actor;
    unsigned n_exited; /* Number of `successors` before the actor. */
    LIST_ENTRY(lock_owner) in_actor;
    LIST_ENTRY(lock_owner) in_inherited;
    LIST_ENTRY(lock_owner) in_lost; /* In fs.lost_owners; see lock_owner_set_lost(). */
    LIST_ENTRY(lock_owner) in_file;
    LIST_ENTRY(lock_owner) in_fcntl; /* In lock_file.fcntl. */
    LIST_ENTRY(lock_owner) in_lease; /* In lease.lockers. */
};

/* Move lock owners from the entry for `name` to the entry for `file`. This applies to the owners
 * whose inode is bound to the file. If this mount is renaming the name, the inodes of all owners
 * that hold a lock are bound first. */
void lock_owners_bind(struct fs *fs, const struct target *name, const struct target *file);

/* Record that a successful rename has moved the locks of a name together with its file. */
void lock_owners_leave_name(struct lock_file *name);

/* Return the file or name that a lock owner's commands address. */
struct target lock_owner_target(const struct lock_owner *l);

/* Record the file on which the cluster has granted a request (0: a name without a file). */
void lock_owner_granted_on(struct lock_owner *l, uint64_t file_id);

/* Retarget an idle lock owner (no ranges, no commands in flight) to the file of a handle. */
void lock_owner_retarget(struct lock_owner *l, const struct handle *h);

/* Return the lock owner that `text` identifies in the cluster, whether or not it holds a range; or
 * NULL. */
struct lock_owner *lock_owner_with_text(const struct fs *fs, struct bytes text);

/* Return the lock owner that holds a range under this owner string, or NULL. If two owners share
 * one hold, and thus the string, the result may be either. */
struct lock_owner *lock_owner_find_holder(const struct fs *fs, struct bytes text);

/* Return the file of a release in flight of all holds under this owner string, or NULL.  The cluster
 * may still show the holds. */
struct lock_file *lock_owner_releasing(const struct fs *fs, struct bytes owner);

/* Return true if this mount has given up all session-bound holds under this owner string.  A
 * response can show them even after their release has completed, because responses are reordered. */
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

/* The same for an unlock or a close.  A descriptor of an ended lease or a removed name reaches only
 * the owners that it is linked to, because a later lock of its name is a lock on another file.  The
 * descriptors that have opened one existing lease remain descriptors of one file. */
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
 * (fs/saved/saved.h). */
void lock_owner_changed(struct lock_owner *l);

/* Record that the program holds the bytes start..end in `mode` (RANGE_NONE: not at all).  The end
 * of the last range removes the additional links of an owner that is not lost. */
void lock_owner_set(struct lock_owner *l, uint64_t start, uint64_t end, enum range_mode mode);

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

void lock_owner_cover(struct lock_owner *l, struct lock_owner *on);

/* Stop `l` from sharing another owner's hold, and give it a new owner string. Does nothing if `l`
 * shares none. */
void lock_owner_uncover(struct lock_owner *l);

/* Return true if the owner has, has lost or is requesting a lock, or if another shares its hold. */
static inline bool lock_owner_is_in_use(const struct lock_owner *l)
{
    return l->ranges.n > 0 || l->lost || l->covers != NULL || !TAILQ_EMPTY(&l->requests);
}

/* Return true if a pinned lease backs the owner's locks (lease_lock.h). */
static inline bool lock_owner_locks_lease(const struct lock_owner *l)
{
    return l->adopted != NULL && l->adopted->use == LEASE_PINNED;
}

/* Return true if no close may release the owner's locks yet, because their job is being stopped. */
static inline bool lock_owner_awaits_job(const struct lock_owner *l)
{
    return l->ranges.n > 0 && stopping_keeps(&l->file->fs->stopping, &l->mark);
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
bool lock_owner_check(struct lock_owner *l);

/* Return true if a process with this uid and ancestry may act for the lock owner. The rules are
 * those for leases (fs/lease/lease_table.h). */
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

/* Return the lock owner that holds the lock under which a change to `inode` is made, or NULL.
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
 * the vacated name.  That inode then stands for the name, and must not follow the lease. */
bool lock_owners_keep_inode(const struct fs *fs, const struct inode *inode, const char *path);

#endif
