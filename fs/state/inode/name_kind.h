/* Decides what a name is after a call: a file, a lock file or a lease.  Performs no I/O.
 *
 * A *lock name* ends in .lock, .lck or .pid.  With `-o files`, every name is a lock name.
 *
 * | call                       | before           | on a lock name | on any other name |
 * |----------------------------|------------------|----------------|-------------------|
 * | O_EXCL                     | free             | lock file      | lease             |
 * | symlink, mkdir (see below) | free             | lock file      | file or directory |
 * | rename (the new name)      | lease, lock file | lock file      | file              |
 * | link (the new name)        | lease, lock file | lock file      | lock file         |
 * | a write too long for notes | lease            | lock file      | file              |
 * | flock, fcntl, chmod        | lease, lock file | file           | file              |
 *
 * For mkdir, .pid does not count.  With `-o persist`, a free name always becomes a file.  The tree
 * lock `.holdfast` is never a file.  `renew` and `keep` pin a lease or lock file, and no call
 * changes the kind of a pinned lease. */
#ifndef HOLDFAST_FS_STATE_INODE_NAME_KIND_H
#define HOLDFAST_FS_STATE_INODE_NAME_KIND_H

#include "fs/host/config/options.h"

enum name_kind {
    NAME_FREE,
    NAME_FILE,      /* A file, symbolic link or directory that stays until it is removed. */
    NAME_LOCK_FILE, /* A lease that reads back its text, and is renewed while its holder lives. */
    NAME_LEASE,     /* A lease that reads as its report, and expires. */
    NAME_PINNED,    /* The same, after `renew` or `keep`. */
};

enum name_call {
    CALL_EXCL,
    CALL_MKDIR,
    CALL_SYMLINK,
    CALL_RENAME,
    CALL_LINK,
    CALL_LONG_WRITE,
    CALL_LOCK,
    CALL_CHMOD, /* By the process that created the lease. */
};

/* Return the kind that `path` has after a successful call.
 * @before: NAME_FREE for a call that creates the name; for a rename or link, the source's kind. */
enum name_kind name_kind_after(const struct options *o,
                               enum name_kind before,
                               enum name_call call,
                               const char *path);

#endif
