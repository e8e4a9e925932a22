/* Small files: what stands at a path though nobody holds it.
 *
 * A file has a text, a mode, an owner and times, and one or more names (hard links).  A name stands
 * at a lock's node, beside whatever is held there: who holds a lock and what its file says are two
 * things.  A name may be bound to a lease: it goes when that ends, as a file does that was made
 * with O_EXCL.  The others stay until they are removed.
 *
 * Nobody outside raftstore/lock includes this. */
#ifndef HOLDFAST_LOCK_SMALL_FILE_H
#define HOLDFAST_LOCK_SMALL_FILE_H

#include "raftstore/lock/quota.h"
#include "raftstore/lock/table.h"

struct file_name {
    struct path_node *node;
    struct small_file *file;
    uint64_t hold_token; /* The lease that it ends with; 0: none. */
    RB_ENTRY(file_name) entry;
};

/* By the directory's id and the name in it, which no renamed directory changes: the first one is
 * the same on all replicas. */
RB_HEAD(file_name_tree, file_name);

struct small_file {
    RB_ENTRY(small_file) entry;          /* By id. */
    LIST_ENTRY(small_file) linked_entry; /* While it has several names. */
    bool is_symlink;                     /* The text is its target. */
    uint64_t id;         /* A token's number, and no hold's but that of its lease. */
    uint64_t mtime_ns;   /* As its writer named it, by the wall clock; 0: written_ns counts. */
    uint64_t written_ns; /* Cluster time of the last change of the text. */
    uint64_t changed_ns; /* Likewise, of anything. */
    struct file_name_tree names;
    uint32_t n_names;
    uint32_t uid;
    uint32_t gid;
    uint32_t perm;
    uint32_t size;
    unsigned char *text;     /* Owned. */
    struct account *account; /* Pays for all names and the contents; or NULL. */
};

/* What a new one begins with. */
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

/* The name at a node; NULL: none. */
static inline struct file_name *node_name_of_file(const struct path_node *n)
{
    return !n->is_directory && n->crowd != NULL ? n->crowd->name : NULL;
}

/* Make a file without names, or give one a name at a node that has none. */
struct small_file *
small_file_new(struct lock_table *t, uint64_t id, const struct file_attributes *a);
struct file_name *
file_name_add(struct lock_table *t, struct path_node *n, struct small_file *f, uint64_t hold_token);

/* Take a name away, and with the last one the file. */
void file_name_drop(struct lock_table *t, struct file_name *name);

/* The same name at another node, which has none.  Nobody is told. */
void file_name_move(struct lock_table *t, struct file_name *name, struct path_node *to);

/* From now on it ends with this lease; 0: with none. */
void file_name_bind(struct lock_table *t, struct file_name *name, uint64_t hold_token);

/* Tell that the file was made or changed (LOCK_EFFECT_FILE), or will have this name no more. */
void file_tell(struct lock_table *t, enum lock_effect_type type, const struct file_name *name);

/* What is to be written into a file. */
struct file_text {
    struct bytes text;
    uint64_t at; /* Where it begins; beyond the end: zeros come between. */
    bool cut;    /* Nothing stays behind it. */
};

/* Can the text be written without exceeding the maximum file size or a quota?
 *
 * @f: NULL for a new file, which is charged to `new_account`.
 * @is_locked: the file's lock is held, so short contents may use the reserve. */
bool small_file_fits(struct lock_table *t,
                     const struct small_file *f,
                     const struct account *new_account,
                     struct file_text x,
                     bool is_locked);
void small_file_write(struct lock_table *t, struct small_file *f, struct file_text x);

/* For lock_table_free() and lock_check(). */
void small_file_free(struct small_file *f);
const char *small_files_check(const struct lock_table *t);

/* ---- lease_file.c: the file that a lease is shown as ---- */

/* How many names would it be given by lease_file_make()? */
unsigned lease_file_names(const struct lock_table *t, const struct hold *h);

/* The account that pays for them, and whether its quota allows them. */
struct account *lease_file_account(const struct lock_table *t, const struct hold *h);
bool lease_file_has_room(struct lock_table *t, const struct hold *h);

/* Make it, with the number that stat(2) showed for the lease, or give it the names that it lacks:
 * the lease's, and those of all that are linked with it.
 *
 * @text: of a new one; left out if there is no room. */
void lease_file_make(struct lock_table *t, const struct hold *h, struct bytes text);

/* The file with this id was removed from a node whose leases stay.  A file that they write later
 * needs a new id, because descriptors may still refer to the removed one. */
void file_id_retire(struct lock_table *t, struct path_node *n, uint64_t id);

/* A hold ended, has another token now, or stands at another node. */
void file_hold_ended(struct lock_table *t, const struct path_node *n, uint64_t token);
void file_hold_renumbered(struct lock_table *t, const struct hold *h, uint64_t token);
void file_hold_moved(struct lock_table *t, const struct path_node *from, const struct hold *h);

/* The hold is going to end, and its file is to stay.  Where there is no room for one, none does.
 *
 * Return: the name that was made or is free now; NULL: none. */
struct file_name *file_left_behind(struct lock_table *t, const struct hold *h);

/* ---- file_target.c: what a command about a file names ---- */

/* Of a command: UINT32_MAX keeps what there is. */
static inline bool file_perm_valid(uint32_t perm)
{
    return perm <= LOCK_PERM_MAX || perm == UINT32_MAX;
}

struct file_target {
    struct path_node *node; /* A lock or a directory; NULL: nothing stands there. */
    struct path_node
        *lock; /* Where it is held: a directory has a lock of its own, or none (NULL). */
    struct file_name *name; /* NULL: there is no file. */
    struct hold *lease;     /* That the command names by its token; NULL: none. */
    struct place place;     /* For what is to be made there. */
};

/* By the command's token, or what stands at its first path. */
enum lock_code target_find(const struct op *o, struct file_target *ret);
bool target_is_directory(const struct op *o, const struct file_target *at);

/* Is it the file of a lease that the command does not name? */
bool target_is_leased(const struct file_target *at);

/* Is the target locked, or an entry of a lock directory?  Then it may use the reserve. */
bool target_is_locked(const struct file_target *at);

/* The account that pays for the target's file, which need not exist yet. */
struct account *target_account(const struct op *o, const struct file_target *at);

/* May a file be made there?  LOCK_OK, also if there is one; LOCK_NOT_FOUND, LOCK_LIMIT.
 *
 * @n_names, n_directories: that the command makes beside. */
enum lock_code target_may_make(const struct op *o,
                               const struct file_target *at,
                               uint64_t n_names,
                               uint64_t n_directories);
/* Make it, after that.  @text: of a lease's. */
void target_make(const struct op *o, struct file_target *at, struct bytes text);

#endif
