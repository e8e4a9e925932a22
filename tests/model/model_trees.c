/* The model's tree locks: "a/b/.holdfast" locks whatever has a path below "a/b". */
#include "tests/model/model.h"

static const char name[] = ".holdfast";

bool m_is_tree(const struct text *path)
{
    size_t size = sizeof name - 1;
    return path->size >= size && memcmp(path->data + path->size - size, name, size) == 0 &&
           (path->size == size || path->data[path->size - size - 1] == '/');
}

bool m_lock_path_ok(const struct model *m, struct bytes path)
{
    if (path.size > 0 && path.size < M_TEXT_MAX && m->level >= 3) {
        struct text t = text_of(path), up = m_parent(&t);
        unsigned depth = 1;
        for (size_t i = 0; i < t.size; i++)
            depth += t.data[i] == '/';
        if (m_is_tree(&t))
            return t.size == sizeof name - 1 || (depth <= 16 && m_path_ok(text_bytes(&up)));
    }
    return m_path_ok(path);
}

bool m_covers(const struct text *tree, const struct text *path)
{
    struct text up = m_parent(tree);
    return m_is_tree(tree) && !text_equal(tree, path) && (up.size == 0 || m_is_below(path, &up));
}

/* Ranges do not matter between a tree lock and the locks that it covers. */
static bool modes_conflict(const struct m_claim *a, const struct m_claim *b)
{
    return (a->exclusive || b->exclusive) && !text_equal(&a->owner, &b->owner);
}

static bool keeps_out(const struct m_hold *h, const struct m_claim *c, const struct text *path)
{
    /* Even of the same owner. */
    return (m_covers(&h->path, path) && modes_conflict(&h->c, c)) ||
           (m_covers(path, &h->path) && (h->c.exclusive || c->exclusive));
}

bool m_trees_are_kept(const struct model *m)
{
    for (unsigned i = 0; i < m->n_holds; i++) {
        for (unsigned k = 0; k < m->n_holds; k++) {
            if (m_covers(&m->holds[i]->path, &m->holds[k]->path) &&
                modes_conflict(&m->holds[i]->c, &m->holds[k]->c))
                return false;
        }
    }
    return true;
}

bool m_tree_keeps_out(const struct m_hold *h, const struct m_waiter *w, const struct text *path)
{
    return keeps_out(h, &w->c, path);
}

bool m_free_of_trees(struct model *m, const struct text *path, const struct m_claim *c)
{
    bool any = false;
    for (unsigned i = 0; i < m->n_holds; i++)
        any |= keeps_out(m->holds[i], c, path);
    return !any;
}

bool m_delayed_by_tree(struct model *m, const struct text *path)
{
    for (unsigned i = 0; i < m->n_nodes; i++) {
        const struct m_node *n = &m->nodes[i];
        if (n->delay_until != 0 && (m_covers(&n->path, path) || m_covers(path, &n->path)))
            return true;
    }
    return false;
}

/* Return true if `v` waits at this path for the owner's hold there, or for its tree lock above. */
bool m_waits_for(struct model *m,
                 const struct m_waiter *v,
                 const struct text *path,
                 const struct text *owner)
{
    for (unsigned i = 0; i < m->n_holds; i++) {
        const struct m_hold *h = m->holds[i];
        if (text_equal(&h->c.owner, owner) &&
            ((text_equal(&h->path, path) && m_conflict(&h->c, &v->c)) ||
             (m_covers(&h->path, path) && modes_conflict(&h->c, &v->c))))
            return true;
    }
    return false;
}

/* Return true if `w`, at a path in a tree, must yield to `x`, which waits for the tree lock. */
static bool above_is_ahead(struct model *m,
                           const struct m_waiter *x,
                           const struct m_waiter *w,
                           const struct text *path)
{
    if (w->front || w->inside || !modes_conflict(&x->c, &w->c) || x->number >= w->number)
        return false;
    for (unsigned i = 0; i < x->n_paths; i++) {
        if (m_covers(&x->paths[i], path) && !m_waits_for(m, x, &x->paths[i], &w->c.owner))
            return true;
    }
    return false;
}

/* An owner with another hold in the tree overtakes the waiters for the tree lock, and the
 * requests queued behind them. */
bool m_is_passed(struct model *m,
                 const struct m_waiter *v,
                 const struct text *path,
                 const struct m_waiter *by)
{
    for (unsigned i = 0; i < m->n_waiters && by->inside; i++) {
        if (above_is_ahead(m, m->waiters[i], v, path))
            return true;
    }
    return false;
}

bool m_tree_ahead(struct model *m,
                  const struct m_waiter *v,
                  const struct m_waiter *w,
                  const struct text *path)
{
    if (above_is_ahead(m, v, w, path))
        return true;
    if (w->front || !modes_conflict(&v->c, &w->c) || v->number >= w->number)
        return false;
    for (unsigned i = 0; i < v->n_paths; i++) {
        const struct text *at = &v->paths[i];
        if (m_covers(path, at) && !m_waits_for(m, v, at, &w->c.owner) && !m_is_passed(m, v, at, w))
            return true;
    }
    return false;
}

/* Determine a new request's priority relative to tree locks. */
void m_place_in_trees(struct model *m, struct m_waiter *w, const struct text *path)
{
    const struct text *top = NULL;
    for (unsigned i = 0; i < m->n_holds; i++)
        w->known |=
            m_covers(&m->holds[i]->path, path) && text_equal(&m->holds[i]->c.owner, &w->c.owner);
    for (unsigned i = 0; i < m->n_waiters; i++) {
        const struct m_waiter *v = m->waiters[i];
        for (unsigned p = 0; p < v->n_paths; p++) {
            if (!m_covers(&v->paths[p], path))
                continue;
            w->known |= text_equal(&v->c.owner, &w->c.owner);
            if (top == NULL || v->paths[p].size < top->size)
                top = &v->paths[p];
        }
    }
    for (unsigned i = 0; i < m->n_holds && top != NULL; i++) {
        const struct m_hold *h = m->holds[i];
        if (h->bound && h->session_id == w->session_id && m_covers(top, &h->path) &&
            ((w->pid != 0 && h->pid == w->pid) || text_equal(&h->c.owner, &w->c.owner)))
            w->inside = w->known = true;
        if (h->token == w->beside && (m_covers(top, &h->path) || text_equal(top, &h->path)))
            w->inside = w->known = true;
    }
}

bool m_tree_is_awaited(struct model *m, const struct text *path)
{
    for (unsigned i = 0; i < m->n_waiters; i++) {
        for (unsigned p = 0; p < m->waiters[i]->n_paths; p++) {
            if (m_covers(&m->waiters[i]->paths[p], path))
                return true;
        }
    }
    return false;
}

/* Return the conflicting hold: the nearest tree lock above, or else the first lock below. */
const struct m_hold *
m_tree_holder(struct model *m, const struct text *path, const struct m_claim *c)
{
    const struct m_hold *above = NULL, *below = NULL;
    for (unsigned i = 0; i < m->n_holds; i++) {
        const struct m_hold *h = m->holds[i];
        if (m_covers(&h->path, path) && modes_conflict(&h->c, c) &&
            (above == NULL || h->path.size > above->path.size ||
             (h->path.size == above->path.size && h->token < above->token)))
            above = h;
        if (m_covers(path, &h->path) && (h->c.exclusive || c->exclusive) &&
            (below == NULL || m_told_before(h, below)))
            below = h;
    }
    return above != NULL ? above : below;
}

/* Return true if a waiter conflicts with this lapsed session's hold through a tree lock. */
bool m_tree_wants(struct model *m, const struct m_hold *h)
{
    for (unsigned i = 0; i < m->n_waiters; i++) {
        const struct m_waiter *w = m->waiters[i];
        for (unsigned p = 0; p < w->n_paths; p++) {
            if (m_covers(&w->paths[p], &h->path))
                return true;
            if (m_covers(&h->path, &w->paths[p]) &&
                (w->c.exclusive || h->c.exclusive || text_equal(&w->c.owner, &h->c.owner)))
                return true;
        }
    }
    return false;
}

static struct m_session *first_lapsed_below(struct model *m, const struct text *tree)
{
    struct m_session *best = NULL;
    for (unsigned i = 0; i < m->n_holds; i++) {
        const struct m_hold *h = m->holds[i];
        struct m_session *s = h->bound ? m_session(m, h->session_id) : NULL;
        if (s != NULL && s->lapsed && m_covers(tree, &h->path) &&
            (best == NULL || s->deadline < best->deadline ||
             (s->deadline == best->deadline && s->id < best->id)))
            best = s;
    }
    return best;
}

bool m_evict_trees(struct model *m, const struct text *path, const struct m_claim *c)
{
    struct m_claim all = {.owner = c->owner, .end = UINT64_MAX, .exclusive = c->exclusive};
    bool any = false;
    struct m_session *s;
    for (struct text up = *path; up.size > 0;) { /* Nearest ancestor first. */
        up = m_parent(&up);
        struct text tree = up;
        if (tree.size > 0)
            tree.data[tree.size++] = '/';
        memcpy(tree.data + tree.size, name, sizeof name - 1);
        tree.size += sizeof name - 1;
        if (!text_equal(&tree, path))
            any |= m_evict(m, &tree, &all);
    }
    while ((s = first_lapsed_below(m, path)) != NULL) {
        m_session_end(m, s);
        any = true;
    }
    return any;
}

/* Check that a hold may move to `to` from `from` (NULL for a new hold). It must not enter
 * another locked tree. */
int m_admits(struct model *m,
             const struct text *to,
             const struct text *from,
             const struct m_claim *c,
             struct m_session **ret_lapsed)
{
    for (unsigned i = 0; i < m->n_waiters; i++) {
        for (unsigned p = 0; p < m->waiters[i]->n_paths; p++) {
            const struct text *tree = &m->waiters[i]->paths[p];
            if (m_covers(tree, to) && (from == NULL || !m_covers(tree, from)))
                return LOCK_EXISTS;
        }
    }
    for (unsigned i = 0; i < m->n_nodes; i++) {
        const struct text *tree = &m->nodes[i].path;
        if (m->nodes[i].delay_until != 0 && m_covers(tree, to) &&
            (from == NULL || !m_covers(tree, from)))
            return LOCK_EXISTS;
    }
    for (unsigned i = 0; i < m->n_holds; i++) {
        const struct m_hold *h = m->holds[i];
        if (!m_covers(&h->path, to) || (from != NULL && m_covers(&h->path, from)) ||
            !modes_conflict(&h->c, c))
            continue;
        struct m_session *s = h->bound ? m_session(m, h->session_id) : NULL;
        if (s == NULL || !s->lapsed)
            return LOCK_EXISTS;
        if (*ret_lapsed == NULL || s->id < (*ret_lapsed)->id)
            *ret_lapsed = s;
    }
    return LOCK_OK;
}
