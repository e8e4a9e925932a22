/* The model's lock directories.  A path can be both a directory and a lock. */
#include "tests/model/model.h"

#include <assert.h>
#include <stdlib.h>

bool m_is_below(const struct text *path, const struct text *top)
{
    return path->size > top->size && path->data[top->size] == '/' &&
           memcmp(path->data, top->data, top->size) == 0;
}

/* Return true if the path is held, has waiters or is in a lock-delay. */
bool m_is_locked(struct model *m, const struct text *path)
{
    const struct m_node *n = m_node(m, path);
    bool any = n != NULL && n->delay_until != 0;
    for (unsigned i = 0; i < m->n_holds; i++)
        any |= text_equal(&m->holds[i]->path, path);
    for (unsigned i = 0; i < m->n_waiters; i++)
        any |= m_stands_at(m->waiters[i], path);
    return any;
}

/* Like m_is_locked(), but also true if the path was locked earlier in this step. */
bool m_has_lock(struct model *m, const struct text *path)
{
    for (unsigned i = 0; i < m->n_touched; i++) {
        if (text_equal(&m->touched[i].path, path) && !m->touched[i].done)
            return true;
    }
    return m_is_locked(m, path);
}

/* Return true if the path has a mkdir(2) lease with this token (0 = any). */
bool m_is_made_by(struct model *m, const struct text *path, uint64_t token)
{
    for (unsigned i = 0; i < m->n_holds; i++) {
        const struct m_hold *h = m->holds[i];
        if (text_equal(&h->path, path) && !h->bound && m_makes_directory(h->kind) &&
            (token == 0 || h->token == token))
            return true;
    }
    return false;
}

bool m_is_made_by_lease(struct model *m, const struct text *path)
{
    return m_is_made_by(m, path, 0);
}

/* Return the lease that is the only hold on the path, or NULL. */
struct m_hold *m_only_lease(struct model *m, const struct text *path)
{
    struct m_hold *at[M_HOLDS_MAX];
    bool fits = m_holds_at(m, path, at) == 1 && !at[0]->bound && at[0]->c.exclusive &&
                at[0]->c.limit == 0 && at[0]->c.start == 0 && at[0]->c.end == UINT64_MAX;
    return fits ? at[0] : NULL;
}

/* Return true if the lock counts as an empty directory. */
bool m_looks_like_directory(struct model *m, const struct text *path)
{
    const struct m_node *n = m_node(m, path);
    const struct m_hold *h = m->level >= 2 ? m_only_lease(m, path) : NULL;
    return n != NULL && !n->directory && h != NULL && m_makes_directory(h->kind) &&
           m_name(m, path) == NULL;
}

static void become_directory(struct model *m, const struct text *path, const struct m_hold *h)
{
    struct text up = m_parent(path);
    struct m_node *n = m_node(m, path);
    m_node(m, &up)->changed = m->stamp;
    n->directory = true;
    n->implicit = false;
    n->id = m->next_directory++;
    n->changed = m->stamp;
    n->uid = h->uid;
    n->gid = h->gid;
    n->perm = h->perm;
    m_effect(m, LOCK_EFFECT_MKDIR)->uid = n->uid;
    m_effect_path(m, path, 0);
}

/* Turn a lease into a directory, because an entry is being created in it. */
void m_open(struct model *m, const struct text *path)
{
    struct m_hold *h = m_only_lease(m, path);
    become_directory(m, path, h);
    if (h->kind == LOCK_KIND_DIRECTORY)
        m_end(m, h, LOCK_RELEASED);
}

/* Remove the directory and leave only the lock at its path. */
void m_close(struct model *m, const struct text *path)
{
    struct text up = m_parent(path);
    struct m_node *n = m_node(m, path);
    m_effect(m, LOCK_EFFECT_RMDIR)->uid = n->uid;
    m_effect_path(m, path, 0);
    *n = (struct m_node){.path = *path, .delay_until = n->delay_until};
    m_node(m, &up)->changed = m->stamp;
}

/* Remove a directory without pruning its parents. */
static void remove_alone(struct model *m, const struct text *path)
{
    m_close(m, path);
    struct m_node *n = m_node(m, path);
    *n = m->nodes[--m->n_nodes];
}

/* List the entries of a directory, sorted by name. */
static unsigned entries(struct model *m, const struct text *path, struct text *ret)
{
    unsigned n = 0;
    for (unsigned i = 0; i < m->n_nodes; i++) {
        struct text one = m->nodes[i].path, up = m_parent(&one);
        if (one.size == 0 || !text_equal(&up, path))
            continue;
        unsigned at = n++;
        for (; at > 0 && bytes_compare(text_bytes(&ret[at - 1]), text_bytes(&one)) > 0; at--)
            ret[at] = ret[at - 1];
        ret[at] = one;
    }
    return n;
}

/* After a mkdir(2) lease ends, remove the files in it. Each directory is removed with its last
 * entry. */
static void abandon(struct model *m, const struct text *path)
{
    struct text *in = calloc(M_NODES_MAX, sizeof *in);
    unsigned n = entries(m, path, in);
    for (unsigned i = 0; i < n; i++) {
        const struct m_name *name = m_name(m, &in[i]);
        if (name != NULL && name->hold == 0)
            m_name_drop(m, &in[i]);
        if (!m_node(m, &in[i])->directory || m_is_made_by_lease(m, &in[i]))
            continue;
        abandon(m, &in[i]);
        if (m_entries(m, &in[i]) > 0)
            continue;
        if (m_has_lock(m, &in[i])) {
            m_touch(m, &in[i], 1, 0);
        } else {
            remove_alone(m, &in[i]);
        }
    }
    free(in);
    m_node(m, path)->implicit = true;
}

void m_directory_of_hold_ended(struct model *m, const struct m_hold *was)
{
    if (was->kind == LOCK_KIND_MKDIR && !was->bound && m_node(m, &was->path)->directory &&
        !m_is_made_by_lease(m, &was->path))
        abandon(m, &was->path);
}

void m_leave_directory(struct model *m, struct m_hold *h)
{
    if (!m_node(m, &h->path)->directory) {
        if (m_name(m, &h->path) != NULL || m_directories(m) >= m->limits.directories_max)
            return;
        become_directory(m, &h->path, h);
    }
    h->kind = LOCK_KIND_DIRECTORY; /* The lease no longer owns the contents. */
}

static bool stays(struct model *m, const struct text *path)
{
    const struct m_node *n = m_node(m, path);
    if (m_is_locked(m, path) || m_name(m, path) != NULL || (n->directory && !n->implicit))
        return true;
    for (unsigned i = 0; i < m->n_nodes; i++) {
        struct text one = m->nodes[i].path;
        if (m_is_below(&one, path) && stays(m, &one))
            return true;
    }
    return false;
}

/* Return true if an acquire that creates a name conflicts with a persistent entry. */
bool m_in_the_way(struct model *m, int kind, const struct text *path)
{
    const struct m_node *n = m_node(m, path);
    const struct m_name *name = m_name(m, path);
    if ((kind != LOCK_KIND_EXCL && kind != LOCK_KIND_SYMLINK && !m_makes_directory(kind)) ||
        n == NULL)
        return false;
    if (!n->directory)
        return name != NULL && name->hold == 0;
    if (m_is_made_by_lease(m, path))
        return false;
    bool any = !n->implicit;
    for (unsigned i = 0; i < m->n_nodes && !any; i++) {
        struct text one = m->nodes[i].path;
        any = m_is_below(&one, path) && stays(m, &one);
    }
    return any;
}

/* ---- Renaming a directory ---- */

static unsigned depth_of(const struct text *path)
{
    unsigned n = path->size > 0;
    for (size_t i = 0; i < path->size; i++)
        n += path->data[i] == '/';
    return n;
}

static struct text moved(const struct text *path, const struct text *from, const struct text *to)
{
    struct text t = *to;
    assert(to->size + path->size - from->size < M_TEXT_MAX);
    memcpy(t.data + t.size, path->data + from->size, path->size - from->size);
    t.size += path->size - from->size;
    return t;
}

/* Return LOCK_CONFLICT if a path in the directory is held by name or awaited. If only lapsed
 * sessions conflict, set *ret_lapsed. Leases do not conflict, because tokens identify them. */
static int in_use(struct model *m, const struct text *from, struct m_session **ret_lapsed)
{
    for (unsigned i = 0; i < m->n_nodes; i++) {
        const struct m_node *n = &m->nodes[i];
        if (m_is_below(&n->path, from) && (n->delay_until != 0 || m_is_tree(&n->path)))
            return LOCK_CONFLICT;
    }
    for (unsigned i = 0; i < m->n_waiters; i++) {
        for (unsigned p = 0; p < m->waiters[i]->n_paths; p++) {
            if (m_is_below(&m->waiters[i]->paths[p], from))
                return LOCK_CONFLICT;
        }
    }
    for (unsigned i = 0; i < m->n_holds; i++) {
        const struct m_hold *h = m->holds[i];
        if (!h->bound || !m_is_below(&h->path, from))
            continue;
        struct m_session *s = m_session(m, h->session_id);
        if (!s->lapsed)
            return LOCK_CONFLICT;
        if (*ret_lapsed == NULL || s->id < (*ret_lapsed)->id)
            *ret_lapsed = s;
    }
    return LOCK_OK;
}

static unsigned leases_in(const struct model *m, const struct text *from)
{
    unsigned n = 0;
    for (unsigned i = 0; i < m->n_holds; i++)
        n += !m->holds[i]->bound && m_is_below(&m->holds[i]->path, from);
    return n;
}

int m_may_move(struct model *m,
               const struct lock_command *c,
               const struct text *from,
               struct m_session **ret_lapsed)
{
    struct text to = text_of(c->paths[1]);
    unsigned missing, depth = 0;
    size_t size = 0;
    int code = m_resolve(m, &to, (c->flags & LOCK_F_PARENTS) != 0, &missing);
    const struct m_node *n = m_node(m, &to);
    if (code != LOCK_OK)
        return code;
    if (m_is_below(&to, from))
        return LOCK_INVALID;
    if (n != NULL && (!n->directory || m_is_locked(m, &to) || (c->flags & LOCK_F_REPLACE) == 0))
        return LOCK_EXISTS;
    if (n != NULL && m_entries(m, &to) > 0)
        return LOCK_NOT_EMPTY;
    code = in_use(m, from, ret_lapsed);
    if (code != LOCK_OK)
        return code;
    struct m_claim all = {.end = UINT64_MAX, .exclusive = true};
    struct m_hold *own[M_HOLDS_MAX];
    if ((leases_in(m, from) > 0 || m_holds_at(m, from, own) > 0) &&
        m_admits(m, &to, from, &all, ret_lapsed) != LOCK_OK)
        return LOCK_CONFLICT;
    for (unsigned i = 0; i < m->n_nodes; i++) {
        const struct text *p = &m->nodes[i].path;
        if (!m_is_below(p, from))
            continue;
        size = p->size - from->size > size ? p->size - from->size : size;
        depth = depth_of(p) - depth_of(from) > depth ? depth_of(p) - depth_of(from) : depth;
    }
    missing += !m_node(m, from)->directory;
    if (leases_in(m, from) > 1024 || to.size + size > 1023 || depth_of(&to) + depth > 16 ||
        (missing > 0 && m_directories(m) + missing > m->limits.directories_max)) {
        *ret_lapsed = NULL;
        return LOCK_LIMIT;
    }
    return LOCK_OK;
}

/* Compare by component, so that "a/b" sorts before "a-b". */
static bool path_before(const struct text *a, const struct text *b)
{
    size_t i = 0;
    while (i < a->size && i < b->size && a->data[i] == b->data[i])
        i++;
    if (i == a->size || i == b->size)
        return a->size < b->size;
    return b->data[i] != '/' &&
           (a->data[i] == '/' || (unsigned char)a->data[i] < (unsigned char)b->data[i]);
}

bool m_told_before(const struct m_hold *a, const struct m_hold *b)
{
    if (!text_equal(&a->path, &b->path))
        return path_before(&a->path, &b->path);
    return a->token != b->token ? a->token < b->token : a->c.start < b->c.start;
}

/* Move the leases in a directory, and notify their holders in path order. */
static void move_leases(struct model *m, const struct text *from, const struct text *to)
{
    struct m_hold *in[M_HOLDS_MAX];
    unsigned n = 0;
    for (unsigned i = 0; i < m->n_holds; i++) {
        if (!m_is_below(&m->holds[i]->path, from))
            continue;
        unsigned at = n++;
        for (; at > 0 && m_told_before(m->holds[i], in[at - 1]); at--)
            in[at] = in[at - 1];
        in[at] = m->holds[i];
    }
    for (unsigned i = 0; i < n; i++) {
        m_effect_hold(m, LOCK_EFFECT_RENAMED, in[i]);
        in[i]->path = moved(&in[i]->path, from, to);
        m_effect_path(m, &in[i]->path, 1);
    }
}

/* Move a directory with its contents. A lock on the directory's own name stays in place. */
void m_move(struct model *m, const struct text *from, const struct text *to)
{
    if (m_node(m, to) != NULL) {
        remove_alone(m, to);
    }
    m_make_parents(m, to);
    m_node_add(m, to, true);
    struct m_node was = *m_node(m, from);
    struct m_node *n = m_node(m, to);
    *n = was;
    n->path = *to;
    n->delay_until = 0;
    move_leases(m, from, to);
    for (unsigned i = 0; i < m->n_nodes; i++) {
        if (m_is_below(&m->nodes[i].path, from))
            m->nodes[i].path = moved(&m->nodes[i].path, from, to);
    }
    for (unsigned i = 0; i < m->n_names; i++) {
        if (m_is_below(&m->names[i].path, from))
            m->names[i].path = moved(&m->names[i].path, from, to);
    }
    if (m_has_lock(m, from)) {
        m_close(m, from);
        m_touch(m, from, 1, 0);
    } else {
        m_node_remove(m, from);
    }
    m_effect(m, LOCK_EFFECT_MKDIR)->uid = was.uid;
    m_effect_path(m, to, 0);
}
