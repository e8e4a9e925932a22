/* The inode table: maps the kernel's FUSE node numbers to directories, leases, files and names.
 *
 * The node number encodes the kind of inode:
 *
 *   DIRECTORY  the directory's ID; the root is 1.  A directory that began as a mkdir lease keeps
 *              the lease's number while the kernel references it.
 *   HOLD       a lease: bit 63 and its token.
 *   FREE       a file, or a name without a file: bit 62 and a counter.
 *
 * A non-directory inode represents a name until it is bound to a file (`file_id`), and that file
 * from then on.  It is never rebound.  `path` is only the last known location: the cluster finds
 * the inode by `file_id`, or by `parent` and the last component.
 *
 * The inode of one of this mount's leases exists until the lease ends, so that a release finds its
 * path during an outage (timed_out_walk.h).
 *
 * Any other inode exists while the kernel or the daemon references it.  Inodes are saved
 * (fs/host/saved/saved.h), so call inode_changed() after every change.  The attributes that stat(2) shows
 * change only through the functions here, which do that themselves. */
#ifndef HOLDFAST_FS_STATE_INODE_INODE_H
#define HOLDFAST_FS_STATE_INODE_INODE_H

#include "fs/host/saved/saved.h"
#include "fs/state/inode/report_snapshot.h"

#include <bsd/sys/queue.h>
#include <stdint.h>
#include <sys/types.h>
#include <uthash.h>

#define INODE_ROOT     UINT64_C(1)
#define INODE_HOLD_BIT (UINT64_C(1) << 63)
#define INODE_FREE_BIT (UINT64_C(1) << 62)

/* With INODE_FREE_BIT, the node numbers of wait directories (fs/calls/wait/wait.h). */
#define INODE_WAIT_BIT                                                                             \
    (UINT64_C(1) << 59) /* A node that the kernel knows, and this table does not. */
#define INODE_WAIT_DIRECTORY_BIT (UINT64_C(1) << 58)
#define INODE_PRIVATE_BIT        (UINT64_C(1) << 57) /* An inode that only one handle knows. */

static inline bool inode_is_wait_node(uint64_t number)
{
    return number / INODE_WAIT_BIT == (INODE_FREE_BIT | INODE_WAIT_BIT) / INODE_WAIT_BIT;
}

static inline bool inode_is_private(uint64_t number)
{
    return number / INODE_PRIVATE_BIT == (INODE_FREE_BIT | INODE_PRIVATE_BIT) / INODE_PRIVATE_BIT;
}

enum inode_kind { INODE_DIRECTORY, INODE_HOLD, INODE_FREE };

struct ownership {
    uint32_t uid, gid, perm;
};

struct inode {
    struct saved saved; /* Must be first. */
    struct inode_table *table;
    uint64_t number; /* FUSE node number; the hash key. */
    enum inode_kind kind;
    uint64_t id; /* The cluster's ID of a directory, or the fencing token of a lease. */
    char *path;  /* Last known path; owned. */
    /* Owner as last reported by the cluster; for a name without a file, the user who last created
     * it. */
    uid_t uid;
    gid_t gid;     /* Group ID, as last reported by the cluster. */
    uint32_t perm; /* Permission bits, as last reported by the cluster. */
    /* mtime as last reported by the cluster; for a name without a file, the time of its first
     * open. */
    uint64_t time_ns;
    uint64_t changed_ns; /* Last reported ctime, which is the time of the last renewal. */
    mode_t type;         /* S_IFREG, S_IFDIR or S_IFLNK, depending on the call that created it. */
    uint64_t file;       /* Source of st_ino; hard links share the value. */
    uint64_t pinned;     /* If not 0, it replaces `file` as the source of st_ino. */
    nlink_t n_links;     /* Link count.  1 for a directory, which means "unknown". */
    uint64_t file_id;    /* The cluster's ID of the inode's file; 0 if it has none. */
    /* A removed file through whose descriptor this mount held the name at the last lookup, or 0. */
    uint64_t former_file_id;
    bool is_looked_up; /* This daemon made that lookup, and saw all holds. Not saved. */
    /* The file may have had several names, so a change of `path` does not imply a rename. */
    bool had_links;
    /* For a lease's inode that is bound to a file: the lease was still held when last seen. */
    bool is_leased;
    /* The kernel sees mode 0666, and the mount checks access itself (fs/locks/file/name_access.h). */
    bool admits_waiters;
    /* A user other than root has been given the attributes of a name without a file.  Not saved. */
    bool has_user;
    /* The mode of a holder of the name may exclude such a user.  Not saved. */
    bool has_other_users;
    /* For a lease's inode: a lookup has found the lease shared, so it admits other holders. */
    bool is_shared;
    /* The inode is bound to a file, but still has the owner and mode that it had as a name. */
    bool has_name_ownership;
    /* The kernel has known the inode with an owner or mode that its file never had. */
    bool had_other_ownership;
    /* The next four fields are not saved. */
    /* At the last lookup, the lock at this path belonged to the name, not to a file that carries
     * the lock along when it is renamed. */
    bool is_name_lock;
    bool is_local; /* For a lease's inode: the lease was acquired on this host. */
    /* Log index at which a program last opened or locked the name while it had no file. */
    uint64_t vacant_index;
    bool is_moving;         /* This mount is renaming the inode. */
    UT_hash_handle hh_file; /* In inode_table.free_by_file. */
    /* Hash of the lock's holders at the last lookup (attr_lock_state()), for detecting changes. */
    uint64_t state;
    off_t size; /* File size; for a symlink, the length of its target. */
    /* For a directory: when its attributes were queried; 0 if they are stale. Not saved. */
    uint64_t asked_mono_ns;
    /* For a directory: when a lookup of its name last queried them, or 0.  Not saved. */
    uint64_t looked_up_mono_ns;
    bool ended;    /* The cluster reported the end of this inode's lease. */
    bool unlinked; /* A local unlink(2) or rmdir(2) removed the lease's name. */
    /* The inode is a lease acquired with mkdir(2), which becomes an ordinary directory when an
     * entry is created in it. */
    bool is_provisional_dir;
    LIST_HEAD(, inode) children; /* The inodes whose `parent` this is. */
    LIST_ENTRY(inode) sibling;
    uint64_t serial;      /* Order of insertion into the table. Not saved. */
    struct inode *parent; /* The directory it was last found in, with a reference; or NULL. */
    LIST_HEAD(, handle) handles; /* Its open files, newest first. */
    unsigned n_open;             /* Number of open files that the kernel has not released. */
    /* Loop time at which fs/report/watch/inotify.c queued the inode to check whether a process watches
     * it, or 0. Not saved. */
    uint64_t known_ms;
    uint64_t n_lookups; /* The kernel's lookup count, which FORGET decrements. */
    /* The thread whose CREATE has opened the name and whose GETATTR follows, or 0.  Not saved. */
    uint32_t opening_tid;
    /* A LOOKUP of the name has timed out since the last successful one, so an older kernel no longer
     * caches the name (fs/state/fuse/lookup_repeat.h).  Not saved. */
    bool name_dropped;
    unsigned n_refs;        /* References from handles, requests and child inodes. */
    UT_hash_handle hh;      /* By number. */
    UT_hash_handle hh_path; /* In inode_table.by_path, if inode_has_path(). */

    /* Copy of the lock's status text, for sendfile(2) and splice(2). It is saved for a restarted
     * daemon with the handles that read it. */
    struct report_snapshot snapshot;
};

/* All inodes of a mount.  A directory stays in the table while any inode found in it does, so that
 * each inode's chain of parents is known. */
struct inode_table {
    struct saved_state *saved;
    const struct lease_table *leases; /* A lease keeps its inode in the table.  May be NULL. */
    bool has_wait_dirs;
    struct inode *by_number; /* uthash. */
    /* uthash: the inode seen last at each path.  Of the leases, only provisional directories count. */
    struct inode *by_path;
    struct inode *free_by_file;
    uint64_t n_inserted;   /* Counter for inode.serial. */
    uint64_t n_free_made;  /* Counter that numbers the inodes of kind INODE_FREE. */
    uint64_t vacant_index; /* The highest log index at which a lookup has found no file. */
};

/* Initialize the table with the root inode, which is never removed. */
void inode_table_init(struct inode_table *t, struct saved_state *saved);
void inode_table_deinit(struct inode_table *t);

/* Replace an inode's parent, which may free the old one.  `parent` may be NULL. */
void inode_set_parent(struct inode_table *t, struct inode *i, struct inode *parent);

/* Return the FUSE node number of a lease. */
uint64_t inode_hold_number(uint64_t token);

/* Return the st_ino for an internal number.  It is below 2^53, so a double holds it exactly. */
uint64_t inode_public_number(uint64_t number);
uint64_t inode_st_ino(const struct inode *i);

/* Return the cluster's ID of a directory or a mkdir lease; 0 for NULL. */
uint64_t inode_directory_id(const struct inode *directory);

/* Return whether the inode is a lease, as far as this mount knows, rather than a small file that
 * remains from one. */
static inline bool inode_is_lease(const struct inode *i)
{
    return i->kind == INODE_HOLD && (i->file_id == 0 || i->is_leased);
}

/* Return true if a response from log index `index` must not bind the inode to its file.  The name
 * has been vacant since, so a later descriptor would lock a file that has left it. */
static inline bool inode_outdates(const struct inode *i, uint64_t index)
{
    return i->file_id == 0 && index < i->vacant_index;
}

static inline struct ownership inode_ownership(const struct inode *i)
{
    return (struct ownership){i->uid, i->gid, i->perm};
}

/* Set the owner and mode of a file, a lock or a name, and record whether the kernel has known the
 * inode with others (`had_other_ownership`). */
void inode_set_ownership(struct inode *i, struct ownership o);

/* Set only the owner and mode: for a directory, a new inode, or a local chown(2) or chmod(2). */
void inode_store_ownership(struct inode *i, struct ownership o);

/* Set the ctime to the current time, as an estimate until the next query.
 * @mtime_ns: the new mtime; 0 for the current time. */
void inode_touch(struct inode *i, uint64_t mtime_ns);

void inode_set_times(struct inode *i, uint64_t mtime_ns, uint64_t ctime_ns);
void inode_set_type(struct inode *i, mode_t type);
void inode_set_size(struct inode *i, off_t size);
void inode_set_links(struct inode *i, nlink_t n_links);
void inode_admit_waiters(struct inode *i);

/* Return true if the mode that the inode shows depends on the caller, so the kernel may not cache it. */
static inline bool inode_has_two_modes(const struct inode *i)
{
    return i->kind == INODE_HOLD && i->file_id == 0 && i->has_other_users;
}

/* Give the inode of a new hard link the attributes of `from`, and count the link in both. */
void inode_link(struct inode *i, struct inode *from);

/* Return the group of an entry that a caller with group `gid` creates in a directory. */
gid_t inode_group_for(const struct inode *directory, gid_t gid);

/* Set the file ID of an inode that has none. Only referent_bind() calls this. */
void inode_bind(struct inode_table *t, struct inode *i, uint64_t file_id);

/* Make stat(2) show the internal number `file`, whatever the inode is bound to later; 0 ends that.
 * Java uses st_ino to detect that one of its threads has already locked the file. */
void inode_pin_number(struct inode *i, uint64_t file);

/* Leave the inode of a removed name to its descriptor, with a link count of 0. */
void inode_detach(struct inode *i);

/* Return true if the inode is the one that was seen last at its path. */
bool inode_has_path(const struct inode *i);

static inline bool inode_is_detached(const struct inode *i)
{
    return i->kind == INODE_FREE && i->file_id == 0 && i->n_links == 0 && !inode_has_path(i);
}

/* Let a detached inode stand for its name again.  Does nothing to other inodes. */
void inode_reattach(struct inode *i);

/* Leave an inode to its open descriptors, so that its file can get another one.  Does nothing unless
 * it is the result of inode_of_file(). */
void inode_retire(struct inode_table *t, struct inode *i);

/* Return the inode (kind INODE_FREE) that is bound to this file ID, or NULL. Takes no reference. */
struct inode *inode_of_file(const struct inode_table *t, uint64_t file_id);

/* Return a reference to an inode for the name `path`. inode_new_free() always creates one.
 * inode_name() reuses the name's existing inode if that is not bound to a file. */
struct inode *inode_new_free(struct inode_table *t, struct inode *directory, const char *path);
struct inode *inode_name(struct inode_table *t, struct inode *directory, const char *path);

/* Return a reference to a new inode for a name, which no search by path or by file ID finds. */
struct inode *inode_new_private(struct inode_table *t, struct inode *directory, const char *path);

/* Return true if `name` is reserved for wait directories. */
bool inode_name_is_reserved(const struct inode_table *t, const char *name);

/* Record that an inode was found at `path` in `directory`, which is NULL if unknown. */
void inode_found(struct inode_table *t, struct inode *i, struct inode *directory, const char *path);

/* Make stat(2) report the number of the small file `file_id` for this inode. An inode that began as
 * a name without a file keeps its old number while it is open, because Java uses st_ino to detect
 * that one of its threads has already locked the file. */
void inode_show_file(struct inode *i, uint64_t file_id);

/* Return the inode with this node number or token, or NULL.  Takes no reference. */
struct inode *inode_get(struct inode_table *t, uint64_t number);
struct inode *inode_of_lease(struct inode_table *t, uint64_t token);

/* Find or create the inode of a directory, a lease or an unlocked name, and return a reference to
 * it. */
struct inode *inode_directory(struct inode_table *t, uint64_t directory_id, const char *path);
struct inode *inode_hold(struct inode_table *t, uint64_t token, const char *path);
struct inode *inode_free_lock(struct inode_table *t, const char *path);

/* Mark a mkdir(2) lease as provisional: it becomes an ordinary directory when an entry is created
 * in it. */
void inode_set_provisional_dir(struct inode_table *t, struct inode *i);

/* Convert the inode of a mkdir(2) lease into the ordinary directory `directory_id` that is now at
 * its path. Does nothing if the lease was removed, if the directory did not come from it, or if
 * the directory already has an inode. */
void inode_entered(struct inode_table *t, struct inode *i, uint64_t directory_id);

/* Return the inode of the file or unlocked name (INODE_FREE) seen last at a path, or NULL. Takes no
 * reference. */
struct inode *inode_free_lock_at(const struct inode_table *t, const char *path);

/* Return the inode of the directory or mkdir(2) lease seen last at a path, or NULL. Takes no
 * reference. */
struct inode *inode_directory_at(const struct inode_table *t, const char *path);

/* Update the path of an inode and, for a directory, of all inodes below it. */
void inode_moved(struct inode_table *t, struct inode *i, const char *path);

/* Build the path of `name` in the directory with node number `parent`.
 *
 * @ret_directory: receives the directory's inode; may be NULL.
 * @ret_path: receives a malloc()ed path.
 * Return: 0; -ESTALE if `parent` is unknown; -EPERM if it is not a directory or the name is
 * reserved; otherwise as path_join(). */
int inode_child(struct inode_table *t,
                uint64_t parent,
                const char *name,
                struct inode **ret_directory,
                char **ret_path);

void inode_ref(struct inode *i);
void inode_unref(struct inode_table *t, struct inode *i);

/* Mark the inode for saving.  Call after changing any saved field. */
void inode_changed(struct inode *i);

/* Increment the lookup count, when a reply gives the inode to the kernel. */
void inode_looked_up(struct inode *i);

/* Set a directory's mtime and ctime to the current time after this mount changed its entries.  The
 * next query to the cluster overrides them.  Unknown node numbers are ignored. */
void inode_entries_changed(struct inode_table *t, uint64_t number);

/* Handle FORGET: subtract from the lookup count, and free the inode if it is unused. */
void inode_forget(struct inode_table *t, uint64_t number, uint64_t n_lookups);

/* ---- Recovery after a daemon restart ---- */

struct fs;

/* Recreate the inodes from their records.  Return: 0, or -EBADMSG if the root's record is missing.
 */
int inodes_restore(struct fs *fs);

/* Free the restored inodes that are unused.  Call after restoring all objects that reference
 * inodes. */
void inodes_restored(struct fs *fs);

/* Add an inode to the hash tables.  Exported for inode_saved.c. */
void inode_insert(struct inode_table *t, struct inode *i, bool by_path);
extern const struct saved_type inode_saved_type;

#endif
