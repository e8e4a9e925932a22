/* Saves inodes as records, and restores them after a daemon restart. */
#include "fs/state/core/fs.h"
#include "fs/state/inode/inode.h"
#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"

#include <errno.h>
#include <stdlib.h>

static void pack(const struct saved *s, struct buf *out)
{
    const struct inode *i = (const struct inode *)s; /* `saved` is the first member. */
    Saved__Inode m = SAVED__INODE__INIT;
    m.number = i->number;
    m.kind = i->kind;
    m.id = i->id;
    m.path = pack_binary(bytes_str(i->path));
    m.parent = i->parent != NULL ? i->parent->number : 0;
    m.n_lookups = i->n_lookups;
    m.by_path = inode_has_path(i);
    m.type = i->type;
    m.perm = i->perm;
    m.uid = i->uid;
    m.gid = i->gid;
    m.time_ns = i->time_ns;
    m.changed_ns = i->changed_ns;
    m.file = i->file != i->number ? i->file : 0;
    m.pinned = i->pinned;
    m.former_file_id = i->former_file_id;
    m.never_linked = !i->had_links;
    m.n_links = i->n_links;
    m.file_id = i->file_id;
    m.state = i->state;
    m.size = (uint64_t)i->size;
    m.ended = i->ended;
    m.unlinked = i->unlinked;
    m.is_provisional_dir = i->is_provisional_dir;
    m.is_leased = i->is_leased;
    m.is_api_lock = i->admits_waiters;
    m.is_shared = i->is_shared;
    m.has_name_ownership = i->has_name_ownership;
    m.had_other_ownership = i->had_other_ownership;
    m.narrow = true; /* Version 1.0.0 reads this after a rollback. */
    if (i->snapshot.text.size <= SAVED_TEXT_BYTES_MAX)
        m.snapshot = pack_binary(buf_bytes(&i->snapshot.text));
    pack_add(out, &m.base);
}

const struct saved_type inode_saved_type = {.kind = SAVED_INODE, .pack = pack};

/* ---- Restoring ---- */

/* A parent link that is resolved after all inodes exist, because a record may precede its parent's.
 */
struct found {
    struct inode *inode;
    uint64_t parent;
};

struct restoring {
    struct inode_table *table;
    struct found *found; /* Owned. */
    size_t n;
    size_t n_alloc;
};

static void set(struct inode *i, const Saved__Inode *m)
{
    i->type = m->type;
    i->perm = m->perm;
    i->uid = m->uid;
    i->gid = m->gid;
    i->time_ns = m->time_ns;
    i->changed_ns = m->changed_ns;
    i->file = m->file != 0 ? m->file : m->number;
    i->pinned = m->pinned;
    i->former_file_id = m->former_file_id;
    i->had_links = !m->never_linked;
    i->n_links = (nlink_t)m->n_links; /* The value was saved from an nlink_t. */
    i->file_id = m->file_id;
    i->state = m->state;
    i->size = (off_t)m->size;
    i->ended = m->ended;
    i->unlinked = m->unlinked;
    i->is_provisional_dir = m->is_provisional_dir;
    i->is_leased = m->is_leased;
    i->admits_waiters = m->is_api_lock;
    i->is_shared = m->is_shared;
    i->has_name_ownership = m->has_name_ownership;
    i->had_other_ownership = m->had_other_ownership;
    i->n_lookups = m->n_lookups;
    i->vacant_index = m->n_lookups > 1; /* A lookup may have followed a change that is replayed. */
    buf_add(&i->snapshot.text, m->snapshot.data, m->snapshot.len);
}

static bool take(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    struct restoring *r = arg;
    const Saved__Inode *m = (const Saved__Inode *)message;
    struct inode *i = inode_get(r->table, m->number);
    if (m->kind == SAVED_WAIT_NODE) /* fs/calls/wait/nodes.c restores it. */
        return true;
    bool path_has_nul = m->path.len > 0 && memchr(m->path.data, 0, m->path.len) != NULL;
    bool is_duplicate = i != NULL && (m->number != INODE_ROOT || i->saved.place != 0);
    if (m->kind > INODE_FREE || path_has_nul || is_duplicate)
        return false;
    if (i != NULL) { /* inode_table_init() has already created the root. */
        set(i, m);
        i->saved.place = place;
        inode_changed(i);
        return true;
    }
    i = xcalloc(1, sizeof *i);
    i->number = m->number;
    i->kind = (enum inode_kind)m->kind;
    i->id = m->id;
    i->path = pack_text(m->path);
    set(i, m);
    inode_insert(r->table, i, m->by_path);
    saved_begin(r->table->saved, &i->saved, &inode_saved_type, place);
    ARRAY_RESERVE(r->found, r->n, r->n_alloc);
    r->found[r->n++] = (struct found){i, m->parent};
    return true;
}

int inodes_restore(struct fs *fs)
{
    struct restoring r = {.table = &fs->inodes};
    saved_restore(&fs->saved, SAVED_INODE, &saved__inode__descriptor, take, &r);
    for (size_t k = 0; k < r.n; k++)
        inode_set_parent(r.table, r.found[k].inode, inode_get(r.table, r.found[k].parent));
    free(r.found);
    return inode_get(r.table, INODE_ROOT)->saved.place != 0 ? 0 : -EBADMSG;
}

void inodes_restored(struct fs *fs)
{
    struct inode *i = fs->inodes.by_number, *next;
    inode_ref(i);
    for (; i != NULL; i = next) {
        next = i->hh.next;
        if (next != NULL)
            inode_ref(next); /* Freeing `i` could also free its parent, which may be `next`. */
        inode_unref(&fs->inodes, i);
    }
}
