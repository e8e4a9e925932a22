#include "raftstore/node/query_public.h"

#include "raftstore/lock/resolve.h"
#include "raftstore/lock/view.h"
#include "raftstore/wire/pack.h"

#include <sys/stat.h>

static bool take_first_mode(void *arg, const struct lock_hold_view *hold)
{
    *(uint32_t *)arg = hold->holder.perm;
    return false;
}

static void filter_node(const struct lock_table *table, Hf__Node *node)
{
    /* The modes come from the table, because a response may omit the file and the first hold. */
    struct bytes path = pack_bytes(node->path);
    struct lock_node_view view = lock_lookup(table, path);
    bool has_file = view.file.id != 0;
    uint32_t perm = has_file ? view.file.perm : view.perm;
    if (!has_file && view.type == LOCK_NODE_LOCK)
        lock_node_holds(table, &view, take_first_mode, &perm);
    bool is_public =
        (perm & S_IROTH) != 0 && !lock_path_is_removed(path) && lock_node_is_reachable(&view);
    if (!is_public && node->file != NULL)
        node->file->text.len = 0;
    for (size_t i = 0; i < node->n_holds && !is_public; i++)
        node->holds[i]->note.len = 0;
}

void query_keep_public(const struct lock_table *table, Hf__QueryReply *reply)
{
    for (size_t i = 0; i < reply->n_nodes; i++)
        filter_node(table, reply->nodes[i]);
    if (reply->blocked_by != NULL)
        filter_node(table, reply->blocked_by);
}
