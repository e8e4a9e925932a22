#include "fs/state/inode/name_kind.h"

#include "fs/state/inode/path.h"
#include "raftstore/base/lock_name.h"
#include "raftstore/base/protocol.h"

#include <string.h>

static bool has_lock_suffix(const char *name)
{
    const char *dot = strrchr(name, '.');
    return dot != nullptr &&
           (strcmp(dot, ".lock") == 0 || strcmp(dot, ".lck") == 0 || strcmp(dot, ".pid") == 0);
}

enum name_kind name_kind_after(const struct options *o,
                               enum name_kind before,
                               enum name_call call,
                               const char *path)
{
    const char *name = path_name(path);
    bool is_tree_lock = strcmp(name, LOCK_COMPONENT_RESERVED) == 0;
    bool is_lock_name =
        o->files || (call == CALL_MKDIR ? path_names_lock(name) : has_lock_suffix(name));
    if (before == NAME_FILE || before == NAME_PINNED)
        return before;
    if (before == NAME_FREE && o->persist && !is_tree_lock)
        return NAME_FILE;
    switch (call) {
    case CALL_EXCL:
        return is_lock_name ? NAME_LOCK_FILE : NAME_LEASE;
    case CALL_SYMLINK:
        return is_lock_name || is_tree_lock ? NAME_LOCK_FILE : NAME_FILE;
    case CALL_MKDIR:
    case CALL_RENAME:
        return is_lock_name ? NAME_LOCK_FILE : NAME_FILE;
    case CALL_LINK:
        return NAME_LOCK_FILE;
    case CALL_LONG_WRITE:
        return is_lock_name || before == NAME_LOCK_FILE ? NAME_LOCK_FILE : NAME_FILE;
    case CALL_LOCK:
    case CALL_CHMOD:
        break;
    }
    return NAME_FILE;
}
