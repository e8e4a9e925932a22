/* The nodes of wait directories, as a cache of bounded size.
 *
 * The kernel forgets a name only under memory pressure, so its FORGET is ignored.  A request for an
 * evicted node fails with ESTALE, and the kernel then resolves the path again.  An open descriptor
 * needs only its handle. */
#include "fs/wait/internal.h"

#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"

#include <stdlib.h>

#define NODES_CACHED 4096u
#define NODES_MAX    32768u /* For a burst of lookups whose opens have yet to arrive. */

static void pack(const struct saved *s, struct buf *out)
{
    const struct wait_node *n = (const struct wait_node *)s;
    Saved__Inode m = SAVED__INODE__INIT;
    m.number = n->number;
    m.kind = INODE_SAVED_WAIT;
    m.parent = n->directory;
    m.path = pack_binary(bytes_str(n->path));
    pack_add(out, &m.base);
}

static const struct saved_type saved_type = {.kind = SAVED_INODE, .pack = pack};

static struct wait_node *node_new(uint64_t directory, struct bytes path)
{
    struct wait_node *n = xcalloc(1, sizeof *n + path.size + 1);
    n->directory = directory;
    memcpy(n->path, path.data, path.size);
    return n;
}

static struct bytes key_of(const struct wait_node *n)
{
    return bytes_of((const char *)n + offsetof(struct wait_node, directory),
                    sizeof n->directory + strlen(n->path));
}

static void insert(struct fs *fs, struct wait_node *n, uint64_t place)
{
    struct wait_state *w = fs->wait;
    struct bytes key = key_of(n);
    HASH_ADD(hh, w->by_number, number, sizeof n->number, n);
    HASH_ADD_KEYPTR(hh_key, w->by_key, key.data, key.size, n);
    TAILQ_INSERT_TAIL(&w->by_age, n, link);
    saved_begin(&fs->saved, &n->saved, &saved_type, place);
}

static void evict(struct fs *fs, unsigned n_used_max, unsigned n_max)
{
    struct wait_state *w = fs->wait;
    struct wait_node *n, *next;
    TAILQ_FOREACH_SAFE(n, &w->by_age, link, next) {
        if (w->by_key == NULL || HASH_COUNT(w->by_number) <= (n->is_used ? n_used_max : n_max))
            return;
        HASH_DELETE(hh, w->by_number, n);
        HASH_DELETE(hh_key, w->by_key, n);
        TAILQ_REMOVE(&w->by_age, n, link);
        saved_end(&fs->saved, &n->saved);
        free(n);
    }
}

static struct wait_node *touch(struct wait_state *w, struct wait_node *n, bool is_used)
{
    n->is_used = is_used;
    TAILQ_REMOVE(&w->by_age, n, link);
    TAILQ_INSERT_TAIL(&w->by_age, n, link);
    return n;
}

struct wait_node *wait_node_look_up(struct fs *fs, uint64_t directory, const char *path)
{
    struct wait_node *n = node_new(directory, bytes_str(path)), *known;
    struct bytes key = key_of(n);
    HASH_FIND(hh_key, fs->wait->by_key, key.data, key.size, known);
    if (known != NULL) {
        free(n);
        return touch(fs->wait, known, false);
    }
    evict(fs, NODES_CACHED, NODES_MAX);
    n->number = INODE_FREE_BIT | INODE_WAIT_BIT | ++fs->inodes.n_free_made |
                (strchr(path, '/') == NULL ? INODE_WAIT_DIRECTORY_BIT : 0);
    insert(fs, n, 0);
    return n;
}

struct wait_node *wait_node_use(struct fs *fs, uint64_t number)
{
    struct wait_node *n;
    HASH_FIND(hh, fs->wait->by_number, &number, sizeof number, n);
    return n != NULL ? touch(fs->wait, n, true) : NULL;
}

static bool take(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    const Saved__Inode *m = (const Saved__Inode *)message;
    if (m->kind != INODE_SAVED_WAIT)
        return true;
    if (m->path.len == 0 || wait_node_use(arg, m->number) != NULL)
        return false;
    struct wait_node *n = node_new(m->parent, pack_bytes(m->path));
    n->number = m->number;
    insert(arg, n, place);
    return true;
}

void wait_nodes_restore(struct fs *fs)
{
    saved_restore(&fs->saved, SAVED_INODE, &saved__inode__descriptor, take, fs);
}

struct wait_state *wait_new(void)
{
    struct wait_state *w = xcalloc(1, sizeof *w);
    TAILQ_INIT(&w->by_age);
    return w;
}

void wait_free(struct fs *fs)
{
    evict(fs, 0, 0);
    free(fs->wait);
}
