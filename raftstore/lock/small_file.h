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

#endif
