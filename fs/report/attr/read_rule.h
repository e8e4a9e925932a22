/* Decides whether a descriptor reads a lock's report or the file's contents.  Performs no I/O.
 *
 * The first row that applies decides.  A missing file has empty contents.
 *
 * | the name                                       | reads as                                |
 * |------------------------------------------------|-----------------------------------------|
 * | is not locked                                  | contents                                |
 * | is a tree lock                                 | report                                  |
 * | is on a mount with `-o files`                  | contents                                |
 * | has text, other than a pinned lease's note     | contents                                |
 * | is a lease                                     | report                                  |
 * | has an flock or fcntl lock of another process  | report                                  |
 * | has no file, and a read-only descriptor's lock | report, from which it gets its token    |
 * | has the reader's own flock or fcntl lock       | contents, so that a counter starts at 0 | */
#ifndef HOLDFAST_FS_REPORT_ATTR_READ_RULE_H
#define HOLDFAST_FS_REPORT_ATTR_READ_RULE_H

#include "fs/host/config/options.h"
#include "raftstore/wire/pack.h"

enum read_role {
    READ_BY_OTHER,
    READ_BY_HOLDER,           /* The descriptor, the caller or an ancestor has locked the name. */
    READ_BY_READ_ONLY_HOLDER, /* The descriptor itself has locked it, and cannot write. */
};

struct read_case {
    const Hf__Hold *hold; /* NULL if the name is not locked. */
    const Hf__File *file; /* NULL if the name has no file. */
    bool is_tree_lock;
    bool is_pinned; /* The mount has pinned the lease itself, which nodes of 1.0.0 do not report. */
    enum read_role role;
};

bool read_rule_gives_report(const struct options *o, struct read_case c);

#endif
