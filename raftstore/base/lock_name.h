/* Validates lock names. A lock's name is its path relative to the mount, such as "a/b/c".
 *
 * The lock table, the mount, the gateway and the CLI share these rules and each report violations
 * in their own form. Pure. */
#ifndef HOLDFAST_BASE_LOCK_NAME_H
#define HOLDFAST_BASE_LOCK_NAME_H

#include "raftstore/base/bytes.h"

#define LOCK_COMPONENTS_MAX      16          /* Maximum components in a lock name. */
#define LOCK_COMPONENT_BYTES_MAX 255         /* Maximum bytes in one component. */
#define LOCK_PATH_BYTES_MAX      1023        /* Maximum bytes in a name, with slashes. */
#define LOCK_WAIT_PREFIX         ".wait="    /* Begins the name of a mount's wait directory. */
#define LOCK_COMPONENT_RESERVED  ".holdfast" /* The control directory of every mount. */

enum lock_name_fault {
    LOCK_NAME_FINE = 0,
    LOCK_NAME_EMPTY,              /* Zero length. */
    LOCK_NAME_TOO_LONG,           /* Longer than LOCK_PATH_BYTES_MAX. */
    LOCK_NAME_HAS_NUL,            /* Contains a NUL byte. */
    LOCK_NAME_COMPONENT_EMPTY,    /* A slash at the beginning or end, or two in a row. */
    LOCK_NAME_COMPONENT_TOO_LONG, /* A component exceeds LOCK_COMPONENT_BYTES_MAX. */
    LOCK_NAME_COMPONENT_DOTS,     /* A component is "." or "..". */
    LOCK_NAME_COMPONENT_RESERVED, /* A component is the reserved name ".holdfast". */
    LOCK_NAME_TOO_DEEP,           /* More than LOCK_COMPONENTS_MAX components. */
};

/* Validate the name of a lock or directory. Reports faults of the whole name first, then the
 * leftmost faulty component. */
enum lock_name_fault lock_name_check(struct bytes name);

/* Return true for the name of a tree lock: "a/b/.holdfast" locks everything below "a/b", and
 * ".holdfast" locks everything. */
bool lock_name_is_tree(struct bytes name);

/* Return true if a component of `path` starts with LOCK_WAIT_PREFIX.  The cluster accepts such names,
 * but a mount hides them. */
bool lock_name_has_wait(const char *path);

/* Return the directory that a tree lock covers: "a/b", or "" for the root. */
struct bytes lock_name_tree(struct bytes name);

/* Return the length of the deepest directory that contains both locks; 0 for the root. */
size_t lock_name_common(struct bytes a, struct bytes b);

#endif
