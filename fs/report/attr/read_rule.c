#include "fs/report/attr/read_rule.h"

bool read_rule_gives_report(const struct options *o, struct read_case c)
{
    if (c.hold == nullptr)
        return false;
    if (c.is_tree_lock || o->files)
        return c.is_tree_lock;
    /* A file without `hold_token` is older than its lease, as under `holdfast run`. */
    bool is_note = c.file != nullptr && c.file->hold_token != 0 && (c.hold->pinned || c.is_pinned);
    if (c.file != nullptr && c.file->size > 0 && !is_note)
        return false;
    if (!c.hold->session_bound || c.role == READ_BY_OTHER)
        return true;
    return c.file == nullptr && c.role == READ_BY_READ_ONLY_HOLDER;
}
