/* The nodes of wait directories and their names, in two caches of bounded size.  By itself, the kernel
 * forgets a node only under memory pressure.
 *
 * An evicted name is freed.  A request for it fails with ESTALE, and the kernel then looks it up again.
 * An open descriptor needs only its handle.
 *
 * The kernel cannot look up a directory again if a path starts there, as in a working directory or a
 * bind mount.  An evicted directory therefore only leaves the kernel's cache, and stays until FORGET. */
#include "fs/calls/wait/internal.h"

#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#define NODES_CACHED 4096u
#define NODES_MAX    32768u /* For a burst of lookups whose opens have yet to arrive. */

static void pack(const struct saved *s, struct buf *out)
{
    const struct wait_node *n = (const struct wait_node *)s;
    Saved__Inode m = SAVED__INODE__INIT;
    m.number = n->number;
    m.kind = SAVED_WAIT_NODE;
    m.n_lookups = n->n_lookups;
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

static bool is_directory(const struct wait_node *n)
{
    return (n->number & INODE_WAIT_DIRECTORY_BIT) != 0;
}

struct wait_node *wait_node_find(const struct fs *fs, uint64_t number)
{
    struct wait_node *n;
    HASH_FIND(hh, fs->wait->by_number, &number, sizeof number, n);
    return n;
}

static void leave_cache(struct wait_node *n)
{
    if (n->cache == NULL)
        return;
    TAILQ_REMOVE(&n->cache->by_age, n, link);
    n->cache->n--;
    n->cache = NULL;
}

static struct wait_node *touch(struct wait_state *w, struct wait_node *n, bool is_used)
{
    leave_cache(n);
    n->is_used = is_used || is_directory(n);
    n->cache = is_directory(n) ? &w->directories : &w->names;
    TAILQ_INSERT_TAIL(&n->cache->by_age, n, link);
    n->cache->n++;
    return n;
}

static void insert(struct fs *fs, struct wait_node *n, uint64_t place)
{
    struct wait_state *w = fs->wait;
    struct bytes key = key_of(n);
    HASH_ADD(hh, w->by_number, number, sizeof n->number, n);
    HASH_ADD_KEYPTR(hh_key, w->by_key, key.data, key.size, n);
    (void)touch(w, n, false);
    saved_begin(&fs->saved, &n->saved, &saved_type, place);
}

static void node_free(struct fs *fs, struct wait_node *n)
{
    struct wait_state *w = fs->wait;
    assert(w->by_number != NULL && w->by_key != NULL);
    HASH_DELETE(hh, w->by_number, n);
    HASH_DELETE(hh_key, w->by_key, n);
    leave_cache(n);
    saved_end(&fs->saved, &n->saved);
    free(n);
}

static void evict(struct fs *fs, struct wait_cache *cache)
{
    struct wait_node *n, *next;
    TAILQ_FOREACH_SAFE(n, &cache->by_age, link, next) {
        if (cache->n <= (n->is_used ? NODES_CACHED : NODES_MAX))
            return;
        leave_cache(n);
        if (is_directory(n))
            kernel_cache_drop_entry(fs, n->directory, n->path);
        else
            node_free(fs, n);
    }
}

struct wait_node *wait_node_look_up(struct fs *fs, uint64_t directory, const char *path)
{
    struct wait_node *n = node_new(directory, bytes_str(path)), *known;
    struct bytes key = key_of(n);
    HASH_FIND(hh_key, fs->wait->by_key, key.data, key.size, known);
    if (known != NULL) {
        free(n);
        n = touch(fs->wait, known, false);
    } else {
        n->number = INODE_FREE_BIT | INODE_WAIT_BIT | ++fs->inodes.n_free_made |
                    (strchr(path, '/') == NULL ? INODE_WAIT_DIRECTORY_BIT : 0);
        evict(fs, is_directory(n) ? &fs->wait->directories : &fs->wait->names);
        insert(fs, n, 0);
    }
    if (is_directory(n)) {
        n->n_lookups++;
        saved_changed(&fs->saved, &n->saved);
    }
    return n;
}

struct wait_node *wait_node_use(struct fs *fs, uint64_t number)
{
    struct wait_node *n = wait_node_find(fs, number);
    return n != NULL ? touch(fs->wait, n, true) : NULL;
}

void wait_node_forget(struct fs *fs, uint64_t number, uint64_t n_lookups)
{
    struct wait_node *n = wait_node_find(fs, number);
    if (n == NULL || !is_directory(n))
        return;
    n->n_lookups -= MIN(n_lookups, n->n_lookups);
    if (n->n_lookups == 0)
        node_free(fs, n);
    else
        saved_changed(&fs->saved, &n->saved);
}

static bool take(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    const Saved__Inode *m = (const Saved__Inode *)message;
    if (m->kind != SAVED_WAIT_NODE)
        return true;
    if (m->path.len == 0 || wait_node_find(arg, m->number) != NULL)
        return false;
    struct wait_node *n = node_new(m->parent, pack_bytes(m->path));
    n->number = m->number;
    if (is_directory(n))
        n->n_lookups = MAX(m->n_lookups, 1); /* Version 0.8.0 does not count. */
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
    TAILQ_INIT(&w->names.by_age);
    TAILQ_INIT(&w->directories.by_age);
    return w;
}

void wait_free(struct fs *fs)
{
    struct wait_node *n, *next;
    HASH_ITER(hh, fs->wait->by_number, n, next)
    {
        node_free(fs, n);
    }
    free(fs->wait);
}
