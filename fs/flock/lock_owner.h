/* Who holds flock and fcntl locks through this mount, and what.
 *
 * A locker is one owner of locks on one file, or on one name without a file: of flock the open file, of fcntl whatever the kernel
 * names as owner (a process's files, or for F_OFD_* the open file).  Its holds hang on the mount's
 * session.  Each locker has an owner text of its own that is never used again: a release that is
 * still under way can never meet a later lock of the same open file or process.
 *
 * A locker of a descriptor that acquired by O_EXCL adopts that lease: it needs no hold of its own,
 * whatever its mode, and its unlock leaves the lease alone.
 *
 * flock and fcntl locks of one descriptor and one process must not be in each other's way: the
 * second locker leans on the first, if that holds the whole file exclusively.  It shares its owner
 * text and has no hold of its own.  As long as it holds anything, the first one's hold stays at the
 * cluster as it is, also when that has been unlocked or closed. */
#ifndef HOLDFAST_FS_FLOCK_LOCK_OWNER_H
#define HOLDFAST_FS_FLOCK_LOCK_OWNER_H

#include "fs/core/target.h"
#include "fs/file/handle.h"
#include "fs/flock/byte_ranges.h"

enum locker_kind { LOCKER_FLOCK, LOCKER_FCNTL };

struct lock_request;
TAILQ_HEAD(lock_request_list, lock_request);

/* A release that nobody waits for, on its way. */
struct lock_release {
    struct lock_file *file; /* With a reference. */
    char *text;             /* Owner, if all that he has goes; else NULL. Owned. */
    UT_hash_handle hh;      /* Of fs.releases_by_text, if it has a text. */
    LIST_ENTRY(lock_release) link;
};
LIST_HEAD(lock_release_list, lock_release);

/* A file, or a name without a file, on which this mount has lockers, or pending releases. */
struct lock_file {
    char *key;        /* Owned: the file id, or the directory id and the name. */
    char *path;       /* Owned: where it was first locked. */
    uint64_t file_id; /* 0: it is a name. */
    struct fs *fs;
    struct locker_list lockers;     /* Not the dropped ones. */
    struct locker_list fcntl;       /* Those of fcntl among them. */
    struct lock_request_list retry; /* Refused while a release of ours was under way. */
    struct lock_release_list releases;
    unsigned n_refs;     /* Lockers and releases. */
    bool is_moving;      /* A name that this mount is renaming; it becomes a file by that. */
    struct inode *inode; /* Of a name, with a reference, so that its number stays; else NULL. */
    UT_hash_handle hh;
};

struct locker {
    struct saved saved; /* First. */
    uint64_t number;    /* Of this mount; never used again. */
    unsigned n_refs;    /* One of the file's list until it is dropped; one of each request. */
    enum locker_kind kind;
    struct lock_file *file;
    uint64_t kernel_owner; /* fuse_file_info.lock_owner. */
    struct handle *handle; /* Through which it locked first; NULL once dropped. */
    struct handle *latest; /* Through which it locked since, with a reference; NULL: no other. */
    char *text;            /* Owner at the cluster; owned. */
    struct byte_ranges ranges; /* What the program holds, as it was told. */
    uint64_t token;            /* Of the latest grant. */
    struct lease *adopted;     /* The lease that stands for everything (with a reference). */
    struct locker *leans;      /* On this one (with a reference); NULL: none. */
    struct locker *leaner;     /* The one that leans on it; NULL: none. */
    char *path; /* Owned.  With `parent_id`, the name by which it asks; fixed while it holds. */
    uint64_t parent_id;
    /* The file on which the cluster granted its lock, if that is not `file`; else 0.  A request by
     * name waits for the file that has the name, and moves with it when it is renamed. */
    uint64_t granted_file_id;
    bool is_of_file; /* As handle.is_of_file. */
    bool by_text;    /* It is in fs.lockers_by_text. */
    UT_hash_handle hh;
    bool lost; /* Its session was lost, or an operator broke the hold. */
    bool told; /* The program was told so (or will be killed for it): no way back. */
    uid_t uid; /* Of who locked last. */
    struct process_id process; /* Likewise; {0, 0} unknown. */
    unsigned n_heirs;          /* Size of `heirs`. */
    struct process_id *heirs;  /* Owned: `process`, then its ancestors, nearest first. */
    bool visited;              /* Its requests are being walked through. */
    unsigned n_orphans;        /* Requests that were answered before the cluster answered them. */
    struct lock_request_list requests; /* All of its own. */
    LIST_ENTRY(locker) in_file;
    LIST_ENTRY(locker) in_fcntl; /* Of lock_file.fcntl. */
    LIST_ENTRY(locker) in_handle;
};

/* The record of a file or a name.  Return: NULL if the mount has no lockers there. */
struct lock_file *lock_file_find(const struct fs *fs, const struct target *target);

/* The same for the file or name that was seen last at a path. */
struct lock_file *lock_file_at(const struct fs *fs, const char *path);

/* Find or make; without a reference for the caller. */
struct lock_file *lock_file_get(struct fs *fs, const struct target *target);
void lock_file_ref(struct lock_file *f);
void lock_file_unref(struct lock_file *f);

/* Can the locks in this record (NULL: none) follow a rename? */
bool lock_file_may_move(const struct lock_file *f);

/* Does this mount hold or request the name `path` through a descriptor of a file other than
 * `file_id`, which has the name now?  The cluster would move that lock with a rename of the name. */
bool lockers_outlive_file_at(const struct fs *fs, const char *path, uint64_t file_id);

/* Move lockers from a name to a file: those of `inode` (may be NULL), which has just been bound to
 * the file, and all holders if this mount is renaming the name. */
void lockers_bind(struct fs *fs,
                  const struct target *name,
                  const struct target *file,
                  const struct inode *inode);

/* What the commands of a locker name. */
struct target locker_target(const struct locker *l);

/* Record the file on which the cluster has granted a request (0: a name without a file). */
void locker_granted_on(struct locker *l, uint64_t file_id);

/* A locker that holds and awaits nothing takes its target from a handle. */
void locker_go_to(struct locker *l, const struct handle *h);

/* The locker that has this owner text at the cluster, whether it holds anything or not; or NULL. */
struct locker *locker_with_text(const struct fs *fs, struct bytes text);

/* The locker that holds something by this owner text, or the one that leans on it; or NULL. */
struct locker *locker_find_owner(const struct fs *fs, struct bytes text);

/* Has the mount released this owner's holds, though the cluster may still show them? */
bool lockers_release(const struct fs *fs, struct bytes owner);

/* Give a locker its owner text, which it takes over. */
void locker_set_text(struct locker *l, char *text);

/* A locker relies on a lease instead of a hold of its own. */
void locker_adopt(struct locker *l, struct lease *lease);

/* The locker for a request that comes through `h`; NULL: none yet.
 *
 * The kernel names an open file by its address, and RELEASE comes late: another open file, closed
 * already, may have had the same name.  So of flock, the handle says whose it is; of fcntl, the
 * file does. */
struct locker *locker_find(const struct handle *h, enum locker_kind kind, uint64_t kernel_owner);

/* Make one.  It has one reference: the file's. */
struct locker *locker_new(struct handle *h, enum locker_kind kind, uint64_t kernel_owner);

/* For lock_owner_record.c: one that another daemon had, with a reference for the caller, who fills it in.  With a
 * handle that reference is the file's, after locker_attach(). */
struct locker *locker_add_again(struct fs *fs,
                                const struct target *target,
                                enum locker_kind kind,
                                uint64_t kernel_owner);
void locker_attach(struct locker *l);

/* What its record holds was changed (fs/state/record.h). */
void locker_changed(struct locker *l);

/* From now on the program holds these bytes so, or not at all (RANGE_NONE). */
void locker_set(struct locker *l, uint64_t start, uint64_t end, enum range_mode mode);

/* The mount is gone: forget those of a handle. */
void lockers_forget(struct handle *h);

/* It locks through `h`, which need not be the one that it locked through first. */
void locker_through(struct locker *l, struct handle *h);

/* Its handle is closed, but it has locked through another one since: it is that one's now.  (Of a
 * process's fcntl locks FLUSH came first; this is an open file, whose name had another one before,
 * and what that one still held goes with this one.)
 *
 * Return: false: there is none. */
bool locker_move(struct locker *l);

/* What a locker could lean on that locks through `h` for this process; NULL: nothing. */
struct locker *
locker_support(const struct handle *h, enum locker_kind kind, struct process_id process);

void locker_lean(struct locker *l, struct locker *on);

/* No longer: it has a text of its own again.  Nothing happens where it does not lean. */
void locker_unlean(struct locker *l);

/* Out of the file and the handle; the requests keep it. */
void locker_detach(struct locker *l);

void locker_ref(struct locker *l);
void locker_unref(struct locker *l);

/* A new owner text: whatever is under way for the old one concerns nobody any more. */
void locker_rename(struct locker *l);

/* Who locks: remembered for authority and for signals. */
void locker_set_process(struct locker *l, uid_t uid, struct process_id process);

/* Does it hold something by a hold of its own? */
bool locker_holds(const struct locker *l);

/* Does the program rightly believe in what it holds?  If not, it counts as told now. */
bool locker_check(struct locker *l);

/* May a process with this uid and lineage act for it?  As with leases (fs/lease/lease_table.h). */
bool locker_authorised(const struct locker *l, uid_t uid, const struct lineage *caller);

/* The path's locker that a process may act for: the one that locked, its descendants, or (once it
 * is gone) its heirs; with the same uid.  NULL: none. */
struct locker *locker_find_authorised(struct fs *fs,
                                      const struct target *target,
                                      uid_t uid,
                                      const struct lineage *caller);

/* A locker with holds of its own on this handle; NULL: none. */
struct locker *locker_of_handle(const struct handle *h);

/* Does an open file of this inode hold its path by a session's hold? */
bool lockers_on_inode(const struct fs *fs, const struct inode *inode);

/* Did this open acquire a hold, or take a lock, that was lost since?  If a session's lock was, the
 * program counts as told. */
bool handle_lost(const struct handle *h);

/* Return true if the hold with this token or owner was acquired through the open file. */
bool handle_owns(const struct handle *h, uint64_t token, struct bytes owner);

/* Bind an inode and its locks to a file, unless it is bound already or `file_id` is 0. */
void bind_inode_to_file(struct fs *fs, struct inode *inode, uint64_t file_id);

#endif
