/* The small file behind a lease, created when the lease is written to or its file must outlive it.
 *
 * Linked leases (lease_links.c) are names of one file.  Each name is removed when its own lease
 * ends. */
#include "raftstore/lock/layer_object.h"

/* Return the next lease in the ring of hard links; `h` itself if it is not linked. */
static const struct hold *next_link(const struct lock_table *t, const struct hold *h)
{
    return hold_twin(h) == 0 ? h : tokens_find(&t->tokens, hold_twin(h));
}

static bool lacks_name(const struct hold *h)
{
    return !kind_is_directory((enum lock_kind)h->kind) && h->node->name_size > 0 &&
           node_name_of_file(h->node) == NULL;
}

unsigned lease_file_names(const struct lock_table *t, const struct hold *h)
{
    unsigned n = 0;
    const struct hold *at = h;
    do {
        n += lacks_name(at);
        at = next_link(t, at);
    } while (at != h);
    return n;
}

struct account *lease_file_account(const struct lock_table *t, const struct hold *h)
{
    const struct small_file *f = small_file_find(t, file_token(h));
    return f != NULL ? f->account : h->account;
}

bool lease_file_has_room(struct lock_table *t, const struct hold *h)
{
    return room_for_files(t, lease_file_account(t, h), lease_file_names(t, h), true);
}

void lease_file_make(struct lock_table *t, const struct hold *h, struct bytes text)
{
    struct small_file *f = small_file_find(t, file_token(h));
    struct file_text x = {.text = text};
    if (f == NULL) {
        struct file_attributes a = {h->uid, h->gid, h->perm, h->account};
        f = small_file_new(t, file_token(h), &a);
        if (small_file_fits(t, f, NULL, x, true))
            small_file_write(t, f, x);
        /* Keep the modification time that stat(2) showed for the lease. */
        if (!old_lease_file_resets_mtime(t)) {
            digest_file(t, f, false);
            f->mtime_ns = hold_mtime(h);
            f->written_ns = h->renewed_ns;
            digest_file(t, f, true);
        }
    }
    /* The name is unlinked at the end of the lease only if the lease created it. */
    bool is_bound = old_lease_binds_name(t) || kind_makes((enum lock_kind)h->kind);
    const struct hold *at = h;
    do {
        if (lacks_name(at))
            (void)file_name_add(t, at->node, f, is_bound ? at->token : 0);
        at = next_link(t, at);
    } while (at != h);
}

void lease_file_touch(struct lock_table *t, const struct hold *h, uint64_t mtime_ns)
{
    const struct file_name *name = node_name_of_file(h->node);
    if (name == NULL)
        return;
    digest_file(t, name->file, false);
    name->file->mtime_ns = mtime_ns;
    name->file->changed_ns = t->stamp_ns;
    digest_file(t, name->file, true);
    file_emit_effect(t, LOCK_EFFECT_FILE, name);
}

void lease_pin(struct lock_table *t, struct hold *h)
{
    if (h->pinned)
        return;
    digest_hold(t, h, false);
    h->pinned = true;
    digest_hold(t, h, true);
}

void lease_remove_lock_delay(struct lock_table *t, struct hold *h)
{
    if (!h->has_extra)
        return;
    digest_hold(t, h, false);
    hold_extra(h)->lock_delay_ms = 0;
    digest_hold(t, h, true);
}

bool lease_is_pinned(const struct lock_table *t, const struct hold *h)
{
    const struct hold *at = h;
    while (!at->pinned && next_link(t, at) != h)
        at = next_link(t, at);
    return at->pinned;
}

struct hold *lease_file_take(struct lock_table *t, struct hold *h, bool empties)
{
    struct file_name *name = node_name_of_file(h->node);
    if (name == NULL)
        return h;
    struct hold *d = hold_dup(h, false, true, hold_note(h));
    hold_file(d)->file_token = name->file->id;
    hold_replace(t, h, d);
    file_name_bind(t, name, d->token);
    if (empties)
        small_file_write(t, name->file, (struct file_text){.cut = true});
    return d;
}

void file_id_retire(struct lock_table *t, struct path_node *n, uint64_t id)
{
    uint64_t next_id = 0;
    for (struct hold *h = n->holds; h != NULL && !old_lease_binds_name(t); h = h->next) {
        if (h->ttl_ms == 0 || file_token(h) != id)
            continue;
        if (next_id == 0)
            next_id = t->next_token++;
        file_leave(t, h);
        struct hold *d = hold_dup(h, false, true, hold_note(h));
        hold_file(d)->file_token = next_id;
        hold_replace(t, h, d);
        h = d;
    }
}

void file_hold_ended(struct lock_table *t, const struct path_node *n, uint64_t token)
{
    struct file_name *name = node_name_of_file(n);
    if (name != NULL && name->hold_token == token &&
        tokens_find(&t->tokens, token) == NULL) /* No byte range of the hold remains. */
        file_name_drop(t, name);
}

void file_hold_renumbered(struct lock_table *t, const struct hold *h, uint64_t token)
{
    struct file_name *name = node_name_of_file(h->node);
    if (name != NULL && name->hold_token == token)
        file_name_bind(t, name, h->token);
}

void file_hold_moved(struct lock_table *t, const struct path_node *from, const struct hold *h)
{
    struct file_name *name = node_name_of_file(from);
    /* Move the name if it is bound to this hold. Also move it for an O_EXCL lease, which an older
     * mount gets, with an unbound name, when it links an ordinary file. */
    if (name == NULL ||
        (name->hold_token != h->token && (old_lease_binds_name(t) || h->kind != LOCK_KIND_EXCL)))
        return;
    file_waiters_move(t, name->node, h->node);
    file_name_move(t, name, h->node);
}

struct file_name *file_left_behind(struct lock_table *t, const struct hold *h)
{
    struct path_node *n = h->node;
    struct file_name *name = node_name_of_file(n);
    if (n->name_size == 0 || node_is_removed(n) || (name != NULL && name->hold_token != h->token))
        return NULL; /* A directory, or a file that is not bound to this hold. */
    if (name == NULL && h->ttl_ms == 0) {
        struct file_attributes a = {h->uid, h->gid, h->perm, h->account};
        return room_for_files(t, h->account, 1, false)
                   ? file_name_add(t, n, small_file_new(t, t->next_token++, &a), 0)
                   : NULL;
    }
    if (name == NULL) {
        if (!lease_file_has_room(t, h))
            return NULL;
        lease_file_make(t, h, hold_note(h)); /* A lease's contents are its note. */
        name = node_name_of_file(n);
    }
    file_name_bind(t, name, 0);
    return name;
}
