/* The entries of a directory: an AVL tree by name, without parent pointers.
 *
 * Knuth, The Art of Computer Programming, volume 3, 6.2.3.  The tree's shape depends on the
 * order of insertions and so differs between replicas; only its order is ever seen.
 *
 * Each node summarizes its subtree (struct entry_summary), so that tree locks and directory renames
 * need not visit every entry. */
#include "raftstore/lock/layer_index.h"

#include <assert.h>

#define DEPTH_MAX 64 /* An AVL tree of 2^40 entries is less than 60 deep. */

static int height(const struct path_node *n)
{
    return n == NULL ? 0 : n->height;
}

static struct entry_summary summarize(const struct path_node *n)
{
    unsigned marks = n->marks, bytes = 1u + n->name_size, depth = 1;
    if (n->is_directory && n->entries != NULL) {
        marks |= n->entries->summary.marks;
        bytes += n->entries->summary.bytes;
        depth += n->entries->summary.depth;
    }
    for (int side = 0; side < 2; side++) {
        if (n->child[side] == NULL)
            continue;
        struct entry_summary s = n->child[side]->summary;
        marks |= s.marks;
        bytes = s.bytes > bytes ? s.bytes : bytes;
        depth = s.depth > depth ? s.depth : depth;
    }
    assert(bytes <= 0x7ffu && depth <= 0x1fu); /* About twice the path limits. */
    return (struct entry_summary){(uint16_t)marks, bytes & 0x7ffu, depth & 0x1fu};
}

static bool summaries_equal(struct entry_summary a, struct entry_summary b)
{
    return a.marks == b.marks && a.bytes == b.bytes && a.depth == b.depth;
}

/* Recompute a node's height and summary.  Return: true if either has changed. */
static bool refresh(struct path_node *n)
{
    int a = height(n->child[0]), b = height(n->child[1]), old_height = n->height;
    struct entry_summary old_summary = n->summary;
    n->height = (uint8_t)((a > b ? a : b) + 1);
    n->summary = summarize(n);
    return n->height != old_height || !summaries_equal(n->summary, old_summary);
}

/* Rotate the subtree so that child[side] becomes its root. */
static void rotate(struct path_node **top, int side)
{
    struct path_node *n = *top, *up = n->child[side];
    assert(up != NULL);
    n->child[side] = up->child[!side];
    up->child[!side] = n;
    (void)refresh(n);
    (void)refresh(up);
    *top = up;
}

/* Restore the AVL balance of a subtree.
 * Return: true if its height and summary are unchanged, so that its ancestors need no update. */
static bool rebalance(struct path_node **top)
{
    struct path_node *n = *top;
    int before = n->height, lean = height(n->child[1]) - height(n->child[0]);
    if (lean >= -1 && lean <= 1)
        return !refresh(n);
    struct entry_summary old_summary = n->summary;
    int side = lean > 0;
    struct path_node *heavy = n->child[side];
    if (height(heavy->child[!side]) > height(heavy->child[side]))
        rotate(&n->child[side], !side);
    rotate(top, side);
    return (*top)->height == before && summaries_equal((*top)->summary, old_summary);
}

struct path_node *entry_tree_find(const struct path_node *directory, struct bytes name)
{
    struct path_node *n = directory->entries;
    while (n != NULL) {
        int order = bytes_compare(name, node_name(n));
        if (order == 0)
            return n;
        n = n->child[order > 0];
    }
    return NULL;
}

/* Return the first entry at or after `name`; strictly after it if `after` is true. */
struct path_node *entry_tree_from(const struct path_node *directory, struct bytes name, bool after)
{
    struct path_node *n = directory->entries, *best = NULL;
    while (n != NULL) {
        int order = bytes_compare(name, node_name(n));
        if (order < 0 || (order == 0 && !after)) {
            best = n;
            n = n->child[0];
        } else {
            n = n->child[1];
        }
    }
    return best;
}

/* Refresh the AVL ancestors of `node` up to `top`.  Return: true if `top` has changed. */
static bool refresh_ancestors(struct path_node *top, const struct path_node *node)
{
    assert(top != NULL);
    if (top == node)
        return true;
    int side = bytes_compare(node_name(node), node_name(top)) > 0;
    return refresh_ancestors(top->child[side], node) && refresh(top);
}

void entry_tree_update(struct path_node *node)
{
    while (node->parent != NULL && refresh(node) && refresh_ancestors(node->parent->entries, node))
        node = node->parent;
}

void entry_tree_insert(struct path_node *directory, struct path_node *node)
{
    struct path_node **way[DEPTH_MAX];
    int depth = 0;
    struct path_node **at = &directory->entries;
    struct bytes name = node_name(node);
    while (*at != NULL) {
        int order = bytes_compare(name, node_name(*at));
        assert(order != 0 && depth < DEPTH_MAX);
        way[depth++] = at;
        at = &(*at)->child[order > 0];
    }
    node->child[0] = node->child[1] = NULL;
    (void)refresh(node);
    *at = node;
    while (depth > 0 && !rebalance(way[--depth]))
        ;
    entry_tree_update(directory);
}

void entry_tree_remove(struct path_node *directory, struct path_node *node)
{
    struct path_node **way[DEPTH_MAX];
    int depth = 0;
    struct path_node **at = &directory->entries;
    struct bytes name = node_name(node);
    while (*at != node) {
        assert(*at != NULL && depth < DEPTH_MAX);
        way[depth++] = at;
        at = &(*at)->child[bytes_compare(name, node_name(*at)) > 0];
    }
    int top = depth;
    if (node->child[0] == NULL || node->child[1] == NULL) {
        *at = node->child[0] != NULL ? node->child[0] : node->child[1];
    } else {
        /* Replace the node with its in-order successor. */
        way[depth++] = at;
        struct path_node **next = &node->child[1];
        while ((*next)->child[0] != NULL) {
            assert(depth < DEPTH_MAX);
            way[depth++] = next;
            next = &(*next)->child[0];
        }
        struct path_node *up = *next;
        *next = up->child[1];
        up->child[0] = node->child[0];
        up->child[1] = node->child[1];
        up->height = node->height;
        up->summary = node->summary;
        *at = up;
        if (depth > top + 1)
            way[top + 1] = &up->child[1];
    }
    /* The successor needs a new summary even if the subtrees below it keep theirs. */
    while (depth > 0 && (!rebalance(way[--depth]) || depth > top))
        ;
    entry_tree_update(directory);
}

static const char *
subtree_check(const struct path_node *n, const struct path_node *directory, size_t *count)
{
    if (n == NULL)
        return NULL;
    ++*count;
    if (n->parent != directory)
        return "corrupt lock table: a directory entry has the wrong parent pointer";
    int a = height(n->child[0]), b = height(n->child[1]);
    if (a - b > 1 || b - a > 1 || n->height != (a > b ? a : b) + 1)
        return "corrupt lock table: a directory's AVL tree of entries is unbalanced";
    for (int side = 0; side < 2; side++) {
        const struct path_node *c = n->child[side];
        if (c == NULL)
            continue;
        int order = bytes_compare(node_name(c), node_name(n));
        if (side == 0 ? order >= 0 : order <= 0)
            return "corrupt lock table: a directory's entries are not sorted by name";
        const char *why = subtree_check(c, directory, count);
        if (why != NULL)
            return why;
    }
    if (!summaries_equal(n->summary, summarize(n)))
        return "corrupt lock table: a directory's summary does not match its entries";
    return NULL;
}

const char *entry_tree_check(const struct path_node *directory)
{
    size_t count = 0;
    const char *why = subtree_check(directory->entries, directory, &count);
    if (why == NULL && count != directory->directory->n_entries)
        why = "corrupt lock table: a directory's entry counter does not match its entries";
    return why;
}
