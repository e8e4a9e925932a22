/* Inodes: the kernel's handles on directories, leases, files and names.
 *
 * There are three kinds, told apart by the FUSE node number:
 *
 *   DIRECTORY  the directory's id; the root is 1.  A directory that began as a mkdir lease keeps
 *              the lease's number while the kernel knows it.
 *   HOLD       a lease: bit 63 and its token.
 *   FREE       a file, or a name without a file: bit 62 and a counter.
 *
 * An inode that is not a directory stands for a name until it is bound to a file (`file_id`), and
 * for that file from then on.  It is never bound to another one.  `path` is only where the inode
 * was seen last: the cluster finds it by `file_id`, or by `parent` and the last component.
 *
 * An inode lives while the kernel or the daemon refers to it.  It has a saved record (fs/state/record.h),
 * so every change is followed by inode_changed(). */
#ifndef HOLDFAST_FS_CORE_INODE_H
#define HOLDFAST_FS_CORE_INODE_H

#include "fs/core/report_snapshot.h"
#include "fs/state/record.h"

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>
#include <uthash.h>

#define INODE_ROOT     UINT64_C(1)
#define INODE_HOLD_BIT (UINT64_C(1) << 63)
#define INODE_FREE_BIT (UINT64_C(1) << 62)

enum inode_kind { INODE_DIRECTORY, INODE_HOLD, INODE_FREE };

struct inode {
    struct saved saved; /* The first: see inode_record.c. */
    struct inode_table *table;
    uint64_t number; /* Key. */
    enum inode_kind kind;
    uint64_t id;         /* DIRECTORY: its directory id; HOLD: token. */
    char *path;          /* Owned. */
    uid_t uid;           /* As last told by the cluster; FREE: of who opened it first. */
    gid_t gid;           /* Likewise. */
    uint32_t perm;       /* Likewise. */
    uint64_t time_ns;    /* Wall clock: mtime as last told; FREE: when it was opened first. */
    uint64_t changed_ns; /* Likewise ctime: the last renewal. */
    mode_t type;         /* S_IFDIR; HOLD: S_IFREG, or what the habit wants that made it. */
    uint64_t file;       /* HOLD: number that stat(2) shows; hard links have one in common. */
    nlink_t n_links;     /* Names; of a directory 1: "count them yourself". */
    uint64_t file_id;    /* The file that it is bound to; 0: none. */
    bool is_leased;      /* HOLD, bound: the lease had not ended when it was seen last. */
    bool is_wide;        /* Opened under version 0.2.0: keeps its 64-bit st_ino. */
    /* The next four are not saved. */
    bool is_name_lock;    /* At the last lookup, its lock belonged to the name and not to a file. */
    bool is_local;        /* HOLD: the lease was taken on this host. */
    bool report_was_read; /* A holder read the report in place of the file's contents. */
    uint64_t granted_index; /* Log index of the last grant of the name. */
    bool by_file;           /* It is in the table by file. */
    UT_hash_handle hh_file;
    uint64_t state; /* poll_state() of the path when it was looked up last. */
    off_t size;     /* HOLD: bytes of a symbolic link's text. */
    uint64_t
        asked_mono_ns; /* DIRECTORY: when the cluster was asked for the above; 0: ask again.  Not saved. */
    bool ended;        /* HOLD: the cluster says that the hold is over. */
    bool unlinked;        /* HOLD: a program removed the name, by unlink(2) or rmdir(2) here. */
    bool is_draft;        /* HOLD: of a directory that will be an ordinary one: inode_entered(). */
    struct inode *parent; /* The directory it was found in, with a reference; or NULL. */
    unsigned n_open;      /* Open files of it, as far as the kernel has not closed them. */
    uint64_t
        known_ms; /* Loop time at which fs/watch/inotify.c took it for a candidate; 0: not now.  Not saved. */
    uint64_t n_lookups;     /* What the kernel will forget in the end. */
    unsigned n_refs;        /* Handles and requests that refer to it. */
    UT_hash_handle hh;      /* By number. */
    bool by_path;           /* It is in the table by path. */
    UT_hash_handle hh_path; /* FREE, DIRECTORY, drafts: by path. */

    struct snapshot snapshot; /* Saved with the handles that read it. */
};

/* A directory stays in the table as long as what was found in it, so that the way to it can be
 * told. */
struct inode_table {
    struct saved_state *saved;
    struct inode *by_number;    /* uthash. */
    struct inode *free_by_path; /* Of several at one path, the one seen last. */
    struct inode *free_by_file;
    struct inode *directory_by_path; /* Drafts as well.  Of several at one path, the newest. */
    uint64_t n_free_made;            /* Numbers used for free locks. */
};

/* The root is always there. */
void inode_table_init(struct inode_table *t, struct saved_state *saved);
void inode_table_deinit(struct inode_table *t);

/* Number of a hold's or a directory's file. */
uint64_t inode_hold_number(uint64_t token);
uint64_t inode_directory_number(uint64_t directory_id);

/* The st_ino of an internal number.  It is below 2^53, so that a double holds it exactly. */
uint64_t inode_public_number(uint64_t number);
uint64_t inode_st_ino(const struct inode *i);

/* The id by which the cluster knows a directory or a mkdir lease; 0 for NULL. */
uint64_t inode_directory_id(const struct inode *directory);

/* Is it a lease, as far as this mount knows, and not an ordinary file that the lease left? */
static inline bool inode_is_lease(const struct inode *i)
{
    return i->kind == INODE_HOLD && (i->file_id == 0 || i->is_leased);
}

/* Bind an unbound inode to a file.  Use bind_inode_to_file(), which also updates its locks. */
void inode_bind(struct inode_table *t, struct inode *i, uint64_t file_id);

/* The FREE inode of a file, without a reference; NULL if there is none. */
struct inode *inode_of_file(const struct inode_table *t, uint64_t file_id);

/* A new FREE inode, and the unbound one of a name (created if necessary).  With a reference. */
struct inode *inode_new_free(struct inode_table *t, struct inode *directory, const char *path);
struct inode *inode_name(struct inode_table *t, struct inode *directory, const char *path);

/* An inode was found in this directory (NULL: not known), at this path. */
void inode_found(struct inode_table *t, struct inode *i, struct inode *directory, const char *path);

/* A small file stands there: stat(2) shows its number, but not as long as a free lock is open that became it.  Java
 * tells by the number alone whether one of its threads has locked the file already. */
void inode_show_file(struct inode *i, uint64_t file_id);

/* Return: NULL when the kernel names one that we don't know. */
struct inode *inode_get(struct inode_table *t, uint64_t number);

/* Find or make.  With a reference for the caller. */
struct inode *inode_directory(struct inode_table *t, uint64_t directory_id, const char *path);
struct inode *inode_hold(struct inode_table *t, uint64_t token, const char *path);
struct inode *inode_free_lock(struct inode_table *t, const char *path);

/* The hold is that of a directory which turns into an ordinary one when something is made in it. */
void inode_set_draft(struct inode_table *t, struct inode *i);

/* A directory stands where the draft of one was seen: from now on this inode is it, unless the draft was
 * removed, or the directory is known already. */
void inode_entered(struct inode_table *t, struct inode *i, uint64_t directory_id);

/* The same without making one, and without a reference; NULL: the kernel knows none. */
struct inode *inode_free_lock_at(const struct inode_table *t, const char *path);

/* The directory, or draft of one, that was seen last at a path.  Return: NULL: the kernel knows none. */
struct inode *inode_directory_at(const struct inode_table *t, const char *path);

/* An inode was seen at another path.  The inodes below a directory follow it. */
void inode_moved(struct inode_table *t, struct inode *i, const char *path);

/* The path of a name in a directory that the kernel knows by number.
 *
 * @ret_directory: may be NULL.  @ret_path: malloc()ed.
 * Return: 0; -ESTALE unknown number; -EPERM nothing can be made in a lock that is shown as a
 *         directory, nor under the reserved name; else as path_join(). */
int inode_child(struct inode_table *t,
                uint64_t parent,
                const char *name,
                struct inode **ret_directory,
                char **ret_path);

void inode_ref(struct inode *i);
void inode_unref(struct inode_table *t, struct inode *i);

/* Something of it was changed, but for what is not saved. */
void inode_changed(struct inode *i);

/* The kernel is told of it, once more. */
void inode_looked_up(struct inode *i);

/* This mount has changed the entries of a directory (unknown numbers are ignored): the time of its
 * last change is now, until the cluster is asked again. */
void inode_entries_changed(struct inode_table *t, uint64_t number);

/* The kernel dropped so many lookups. */
void inode_forget(struct inode_table *t, uint64_t number, uint64_t n_lookups);

/* ---- In another daemon ---- */

struct fs;

/* Make those of the records.  Return: 0; -EBADMSG: there is no root. */
int inodes_restore(struct fs *fs);

/* When all that may refer to them is restored: those that nobody knows any more go. */
void inodes_restored(struct fs *fs);

/* For inode_record.c: put one into the tables. */
void inode_insert(struct inode_table *t, struct inode *i, bool by_path);
extern const struct saved_type inode_saved_type;

#endif
