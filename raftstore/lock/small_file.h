/* Small files: files in the lock table that can exist without being locked.
 *
 * A file has contents, a mode, an owner, timestamps and one or more names (hard links).  Each name
 * is attached to a lock's node, independently of the holds there.  A name that is bound to a lease,
 * as after open(2) with O_EXCL, is removed when the lease ends.  Other names stay until they are
 * unlinked.
 *
 * Only raftstore/lock includes this header. */
#ifndef HOLDFAST_LOCK_SMALL_FILE_H
#define HOLDFAST_LOCK_SMALL_FILE_H

#include "raftstore/lock/quota.h"
#include "raftstore/lock/table.h"

struct file_name {
    struct path_node *node;
    struct small_file *file;
    /* Token of the lease whose release or expiry unlinks this name; 0 = none. */
    uint64_t hold_token;
    RB_ENTRY(file_name) entry;
};

/* A file's names, ordered by directory id and entry name.  The order survives directory renames and
 * is the same on all replicas. */
RB_HEAD(file_name_tree, file_name);

struct small_file {
    RB_ENTRY(small_file) entry; /* Link in the table's tree of files, ordered by id. */
    /* Link in the table's list of files that have several hard links. */
    LIST_ENTRY(small_file) linked_entry;
    uint64_t link_search; /* Number of the last search that visited the file. */
    bool is_symlink;      /* The file is a symbolic link, and `text` is its target. */
    /* Unique file id, drawn from the fencing token counter. It can equal only the token of the
     * lease that the file was created for. */
    uint64_t id;
    uint64_t mtime_ns;   /* Wall clock time set by the writer; 0 = use written_ns. */
    uint64_t written_ns; /* Cluster time of the last write. */
    uint64_t changed_ns; /* Cluster time of the last change of contents or attributes. */
    struct file_name_tree names;
    uint32_t n_names;
    uint32_t uid;
    uint32_t gid;
    uint32_t perm;
    uint32_t size;
    unsigned char *text;     /* The file's contents; freed with the file. */
    struct account *account; /* Quota account charged for the file's names and contents, or NULL. */
};

/* The initial attributes of a small file. */
struct file_attributes {
    uint32_t uid;
    uint32_t gid;
    uint32_t perm;
    struct account *account;
};

RB_PROTOTYPE(small_file_tree, small_file, entry, small_file_order)
RB_PROTOTYPE(file_name_tree, file_name, entry, file_name_order)

/* ---- small_file.c ---- */

struct small_file *small_file_find(const struct lock_table *t, uint64_t id);

/* Return the file name attached to a node, or NULL. */
static inline struct file_name *node_name_of_file(const struct path_node *n)
{
    return !n->is_directory && n->contention != NULL ? n->contention->name : NULL;
}

/* small_file_new() creates a file that has no name yet. file_name_add() gives a file a name at the
 * node `n`, which must not have a file already. */
struct small_file *
small_file_new(struct lock_table *t, uint64_t id, const struct file_attributes *a);
struct file_name *
file_name_add(struct lock_table *t, struct path_node *n, struct small_file *f, uint64_t hold_token);

/* Remove a name.  Removing the last name frees the file. */
void file_name_drop(struct lock_table *t, struct file_name *name);

/* Update the ctime of a file and the times of the directory in which it gains or loses `name`. */
void file_name_changed(struct lock_table *t, const struct file_name *name);

/* Move a name to a node that has none, without emitting an effect. */
void file_name_move(struct lock_table *t, struct file_name *name, struct path_node *to);

/* Bind a file name to a lease, so that the name is unlinked when the lease is released or expires.
 * Token 0 unbinds the name. */
void file_name_bind(struct lock_table *t, struct file_name *name, uint64_t hold_token);

/* Emit LOCK_EFFECT_FILE or LOCK_EFFECT_REMOVED for a file name. */
void file_emit_effect(struct lock_table *t,
                      enum lock_effect_type type,
                      const struct file_name *name);

/* A write to a small file. */
struct file_text {
    struct bytes text;
    uint64_t at; /* Offset; a gap after the end of the file is filled with zeros. */
    bool cut;    /* Truncate the file after the written data. */
};

/* Can the text be written without exceeding the maximum file size or a quota?
 *
 * @f: NULL for a new file, which is charged to `new_account`.
 * @is_locked: the file's lock is held, so a short file may use the reserve above the quota. */
bool small_file_fits(struct lock_table *t,
                     const struct small_file *f,
                     const struct account *new_account,
                     struct file_text x,
                     bool is_locked);
void small_file_write(struct lock_table *t, struct small_file *f, struct file_text x);

/* small_file_free() frees a file without updating the table. small_files_check() verifies all files
 * and returns NULL, or a message that names the violated invariant. */
void small_file_free(struct small_file *f);
const char *small_files_check(const struct lock_table *t);

/* ---- lease_file.c: the file that represents a lease ---- */

/* Count the paths of a lease and its hard links that have no stored file yet. lease_file_make()
 * adds a file name for each. */
unsigned lease_file_names(const struct lock_table *t, const struct hold *h);

/* lease_file_account() returns the quota account that is charged for a lease's file.
 * lease_file_has_room() returns true if that account's quota allows the file's missing names. */
struct account *lease_file_account(const struct lock_table *t, const struct hold *h);
bool lease_file_has_room(struct lock_table *t, const struct hold *h);

/* Create a lease's file if necessary, with the inode number that stat(2) showed for the lease, and
 * add the missing names of the lease and its hard links.
 * @text: contents of a new file; dropped if they exceed a limit. */
void lease_file_make(struct lock_table *t, const struct hold *h, struct bytes text);

/* Set the modification time of a lease's file, if it has one. */
void lease_file_touch(struct lock_table *t, const struct hold *h, uint64_t mtime_ns);

/* Record that file `id` was unlinked from `n` while leases remain there. If those leases later
 * write a file, it gets a new id, because descriptors may still refer to the unlinked one. */
void file_id_retire(struct lock_table *t, struct path_node *n, uint64_t id);

/* Update the file name bound to a hold after the hold ended, got a new token, or moved. */
void file_hold_ended(struct lock_table *t, const struct path_node *n, uint64_t token);
void file_hold_renumbered(struct lock_table *t, const struct hold *h, uint64_t token);
void file_hold_moved(struct lock_table *t, const struct path_node *from, const struct hold *h);

/* Keep the file of a hold that is about to be released as an ordinary file, if the quota allows it.
 * Return: the file name that was created or detached from the hold, or NULL. */
struct file_name *file_left_behind(struct lock_table *t, const struct hold *h);

/* ---- file_target.c: the target of a file command ---- */

/* Validate a command's permission bits.  UINT32_MAX means "unchanged". */
static inline bool file_perm_valid(uint32_t perm)
{
    return perm <= LOCK_PERM_MAX || perm == UINT32_MAX;
}

struct file_target {
    struct path_node *node; /* The lock or directory at the path, or NULL. */
    struct path_node
        *lock; /* The node with the holds; NULL for a directory without its own lock. */
    struct file_name *name; /* The small file at the path, or NULL. */
    struct hold *lease;     /* The lease that the command's token names, or NULL. */
    struct place place;     /* Where a new file would be created. */
};

/* Find a command's target by its token, or else by its first path. */
enum lock_code target_find(const struct op *o, struct file_target *ret);
bool target_is_directory(const struct op *o, const struct file_target *at);

/* Return true if the target file belongs to a lease whose token the command does not supply. */
bool target_is_leased(const struct file_target *at);

/* Return true if the target is locked or is inside a mkdir lease's directory. Such a file may use
 * the reserve above the quota. */
bool target_is_locked(const struct file_target *at);

/* Return the quota account that is charged for the target file, which need not exist yet. */
struct account *target_account(const struct op *o, const struct file_target *at);

/* Check that the target file exists or can be created. @n_names, n_directories: additional names
 * and directories that the command creates.
 * Return: LOCK_OK, LOCK_NOT_FOUND, LOCK_NO_PARENT or LOCK_LIMIT. */
enum lock_code target_may_make(const struct op *o,
                               const struct file_target *at,
                               uint64_t n_names,
                               uint64_t n_directories);
/* Create the target file if it is missing.  Call target_may_make() first.
 * @text: the initial contents if the file belongs to a lease. */
void target_make(const struct op *o, struct file_target *at, struct bytes text);

#endif
