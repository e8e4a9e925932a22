/* The model's commands on small files: WRITE, REMOVE, LINK and RENAME. */
#include "tests/model/model.h"

#include <stdlib.h>

/* The object that a command refers to. */
struct target {
    struct text path;
    unsigned missing; /* Missing parent directories, if the path does not exist. */
    bool exists;
    bool directory; /* Or a lease that looks like one. */
    bool has_file;
    struct m_hold *lease; /* The lease that the command's token names. */
};

static void look_at(struct model *m, const struct text *path, uint64_t token, struct target *ret)
{
    const struct m_node *n = m_node(m, path);
    struct m_hold *at[M_HOLDS_MAX];
    unsigned n_holds = m_holds_at(m, path, at);
    ret->path = *path;
    ret->exists = n != NULL;
    ret->has_file = m_name(m, path) != NULL;
    ret->lease = NULL;
    for (unsigned i = n_holds; i > 0; i--) {
        if (token != 0 && at[i - 1]->token == token && !at[i - 1]->bound)
            ret->lease = at[i - 1];
    }
    ret->directory =
        n != NULL &&
        (n->directory || m_looks_like_directory(m, path) ||
         (!ret->has_file && ret->lease != NULL && m_makes_directory(ret->lease->kind)));
}

static bool has_token(struct model *m, const struct text *path, uint64_t token)
{
    const struct m_name *n = m_name(m, path);
    bool any = n != NULL && n->file == token;
    for (unsigned i = 0; i < m->n_holds; i++)
        any |= m->holds[i]->token == token && text_equal(&m->holds[i]->path, path);
    return any;
}

static int find(struct model *m, const struct lock_command *c, struct target *ret)
{
    struct text path = text_of(c->paths[0]);
    *ret = (struct target){0};
    for (unsigned i = 0; i < m->n_holds; i++) {
        if (c->token != 0 && m->holds[i]->token == c->token && m_is_tree(&m->holds[i]->path))
            return LOCK_INVALID;
    }
    int code = m_resolve(m, &path, (c->flags & LOCK_F_PARENTS) != 0, &ret->missing);
    if (c->token != 0 && !has_token(m, &path, c->token)) {
        const struct m_name *name = m_first_name(m, c->token);
        bool found = name != NULL;
        if ((c->flags & LOCK_F_ANYWHERE) == 0)
            return code != LOCK_OK ? code : LOCK_NOT_FOUND;
        if (name != NULL)
            path = name->path;
        for (unsigned i = 0; i < m->n_holds; i++) {
            if (m->holds[i]->token == c->token) {
                path = m->holds[i]->path;
                found = true;
            }
        }
        if (!found)
            return LOCK_NOT_FOUND;
        code = LOCK_OK;
    }
    look_at(m, &path, c->token, ret);
    return code;
}

static bool is_leased(struct model *m, const struct text *path)
{
    for (unsigned i = 0; i < m->n_holds; i++) {
        if (!m->holds[i]->bound && text_equal(&m->holds[i]->path, path))
            return true;
    }
    return false;
}

/* Return true if the target belongs to a lease that the command does not name. */
static bool is_of_lease(struct model *m, const struct target *at)
{
    if (at->lease != NULL)
        return false;
    return at->has_file ? m_name(m, &at->path)->hold != 0 : is_leased(m, &at->path);
}

/* Count the names that creating a lease's file would add: one per link without a name. */
static unsigned names_to_make(struct model *m, const struct target *at)
{
    unsigned n = 0;
    if (at->has_file)
        return 0;
    if (at->lease == NULL)
        return 1;
    const struct m_hold *h = at->lease;
    do {
        n += !m_makes_directory(h->kind) && m_name(m, &h->path) == NULL &&
             !m_node(m, &h->path)->directory;
        for (unsigned i = 0; i < m->n_holds && h->twin != 0; i++) {
            if (m->holds[i]->token == h->twin) {
                h = m->holds[i];
                break;
            }
        }
    } while (h != at->lease);
    return n;
}

static int may_make(struct model *m,
                    const struct lock_command *c,
                    const struct target *at,
                    unsigned names,
                    unsigned directories)
{
    if (!at->has_file && at->lease == NULL && (c->flags & LOCK_F_MAKE) == 0)
        return LOCK_NOT_FOUND;
    names += names_to_make(m, at);
    directories += at->exists ? 0 : at->missing;
    bool full = m->n_names + names > LOCK_FILES_MAX ||
                (directories > 0 && m_directories(m) + directories > m->limits.directories_max);
    return full ? LOCK_LIMIT : LOCK_OK;
}

static void
make(struct model *m, const struct lock_command *c, struct target *at, struct bytes text)
{
    if (at->has_file)
        return;
    at->has_file = true;
    if (at->lease != NULL) {
        m_lease_file(m, at->lease, text);
        return;
    }
    m_make_lock(m, &at->path);
    struct m_file *f =
        m_file_make(m, m->next_token++, c->uid == UINT32_MAX ? 0 : c->uid,
                    c->gid == UINT32_MAX ? 0 : c->gid, c->perm == UINT32_MAX ? 0644 : c->perm);
    m_name_add(m, &at->path, f->id, 0);
}

static bool perm_ok(uint32_t perm)
{
    return perm <= 07777 || perm == UINT32_MAX;
}

int m_op_write(struct model *m, const struct lock_command *c, struct lock_result *r)
{
    struct target at;
    if (c->n_paths < 1 || !m_path_ok(c->paths[0]) || !perm_ok(c->perm))
        return LOCK_INVALID;
    int code = find(m, c, &at);
    if (code != LOCK_OK)
        return code;
    if (at.directory)
        return LOCK_IS_DIR;
    if (c->token == 0 && is_leased(m, &at.path))
        return LOCK_CONFLICT;
    code = may_make(m, c, &at, 0, 0);
    if (code != LOCK_OK)
        return code;
    const struct m_file *old = NULL;
    if (at.has_file)
        old = m_file(m, m_name(m, &at.path)->file);
    else if (at.lease != NULL)
        old = m_file(m, at.lease->file != 0 ? at.lease->file : at.lease->token);
    uint64_t begin = (c->flags & LOCK_F_APPEND) == 0 ? c->start : old != NULL ? old->size : 0;
    bool cut = (c->flags & LOCK_F_CUT) != 0, writes = c->note.size > 0 || cut;
    if (writes && (begin > LOCK_FILE_BYTES_MAX || begin + c->note.size > LOCK_FILE_BYTES_MAX))
        return LOCK_LIMIT;
    make(m, c, &at, at.lease != NULL && !writes ? text_bytes(&at.lease->note) : bytes_of(NULL, 0));
    struct m_file *f = m_file(m, m_name(m, &at.path)->file);
    if (writes)
        m_write(m, f, begin, c->note, cut);
    f->uid = c->uid != UINT32_MAX ? c->uid : f->uid;
    f->gid = c->gid != UINT32_MAX ? c->gid : f->gid;
    f->perm = c->perm != UINT32_MAX ? c->perm : f->perm;
    f->mtime = c->mtime_ns != 0 ? c->mtime_ns : f->mtime;
    f->changed = m->stamp;
    if (at.lease != NULL && (c->flags & LOCK_F_LEAVE) != 0)
        m_leave_all(m, c->token);
    m_tell_file(m, LOCK_EFFECT_FILE, &at.path);
    r->token = f->id;
    return LOCK_OK;
}

int m_op_remove(struct model *m, const struct lock_command *c)
{
    struct target at;
    if (c->n_paths < 1 || !m_path_ok(c->paths[0]))
        return LOCK_INVALID;
    int code = find(m, c, &at);
    if (code == LOCK_NO_PARENT)
        return LOCK_NOT_FOUND;
    if (code != LOCK_OK)
        return code;
    if (at.directory)
        return LOCK_IS_DIR;
    if (!at.has_file)
        return LOCK_NOT_FOUND;
    if (m_name(m, &at.path)->hold != 0)
        return LOCK_NOT_OWNER;
    m_name_drop(m, &at.path);
    return LOCK_OK;
}

static bool apart(const struct lock_command *c)
{
    if (c->n_paths != 2 || !m_path_ok(c->paths[0]) || !m_path_ok(c->paths[1]))
        return false;
    struct text a = text_of(c->paths[0]), b = text_of(c->paths[1]);
    return !text_equal(&a, &b) && !m_is_below(&a, &b) && !m_is_below(&b, &a);
}

int m_link_file(struct model *m,
                struct m_session *s,
                const struct lock_command *c,
                struct lock_result *r)
{
    struct target at;
    unsigned missing;
    if (!apart(c) || c->kind != LOCK_KIND_EXCL || c->owner.size < 1 || c->owner.size > 128 ||
        !m_ttl_ok(c->ttl_ms) || c->note.size > 256 || !perm_ok(c->perm))
        return LOCK_INVALID;
    struct text to = text_of(c->paths[1]);
    struct m_claim claim = {.owner = text_of(c->owner), .end = UINT64_MAX, .exclusive = true};
    int code;
    for (;;) {
        struct m_session *lapsed = NULL;
        code = m_place_free(m, c, &to, 0, &missing);
        if (code == LOCK_OK)
            code = m_admits(m, &to, NULL, &claim, &lapsed);
        if (code != LOCK_OK || lapsed == NULL)
            break;
        m_session_end(m, lapsed);
        m_settle(m);
    }
    if (code == LOCK_OK)
        code = find(m, c, &at);
    if (code != LOCK_OK)
        return code;
    if (at.directory)
        return LOCK_IS_DIR;
    if (c->token == 0 && is_of_lease(m, &at))
        return LOCK_NOT_OWNER;
    code = may_make(m, c, &at, 1, missing);
    if (code == LOCK_OK && !m_room(m, s->id, 1, false))
        code = LOCK_LIMIT;
    if (code != LOCK_OK)
        return code;
    if (!at.has_file) {
        make(m, c, &at, at.lease != NULL ? text_bytes(&at.lease->note) : bytes_of(NULL, 0));
        m_tell_file(m, LOCK_EFFECT_FILE, &at.path);
    }
    const struct m_file *f = m_file(m, m_name(m, &at.path)->file);
    m_make_lock(m, &to);
    struct m_hold made = {
        .c = {.owner = text_of(c->owner), .end = UINT64_MAX, .exclusive = true},
        .path = to,
        .note = text_of(c->note),
        .token = m->next_token++,
        .session_id = s->id,
        .since = m->stamp,
        .renewed = m->stamp,
        .ttl = c->ttl_ms,
        .kind = LOCK_KIND_EXCL,
        .pid = c->pid,
        .uid = f->uid,
        .gid = f->gid,
        .perm = f->perm,
    };
    struct m_hold *h = m_hold_add(m, &made);
    m_name_add(m, &to, f->id, h->token);
    m_effect_hold(m, LOCK_EFFECT_GRANTED, h)->seq = c->seq;
    m_answer(r, h);
    return LOCK_OK;
}

/* Record the lowest ID among the lapsed sessions that must end first. */
static void note_lapsed(struct m_session *s, struct m_session **ret)
{
    if (*ret == NULL || s->id < (*ret)->id)
        *ret = s;
}

static bool is_own_lock(const struct m_hold *h, const struct lock_command *c)
{
    return h->bound && h->session_id == c->session_id;
}

/* Return LOCK_CONFLICT if another session holds the name to be removed. If only lapsed sessions
 * do, set *ret_lapsed. Conflicts within a session are left to its client. */
static int others(struct model *m,
                  const struct lock_command *c,
                  const struct text *path,
                  struct m_session **ret_lapsed)
{
    unsigned n_own = 0;
    for (unsigned i = 0; i < m->n_holds; i++) {
        const struct m_hold *h = m->holds[i];
        struct m_session *s = h->bound ? m_session(m, h->session_id) : NULL;
        n_own += text_equal(&h->path, path) && is_own_lock(h, c);
        if (!text_equal(&h->path, path) || is_own_lock(h, c) || (!h->bound && h->token == c->token))
            continue;
        if (s == NULL || !s->lapsed)
            return LOCK_CONFLICT;
        note_lapsed(s, ret_lapsed);
    }
    return n_own <= 1024 ? LOCK_OK : LOCK_LIMIT;
}

/* Check that the session's locks can follow a rename. The target must have no holders or
 * waiters. */
static int may_bring_locks(struct model *m,
                           const struct lock_command *c,
                           const struct text *from,
                           const struct text *to,
                           struct m_session **ret_lapsed)
{
    const struct m_node *n = m_node(m, to);
    struct m_session *lapsed = NULL;
    bool brings = false, used = n != NULL && n->delay_until != 0;
    for (unsigned i = 0; i < m->n_waiters; i++)
        used |= m_stands_at(m->waiters[i], to);
    for (unsigned i = 0; i < m->n_holds; i++) {
        const struct m_hold *h = m->holds[i];
        struct m_session *s = h->bound ? m_session(m, h->session_id) : NULL;
        brings |= text_equal(&h->path, from) && is_own_lock(h, c);
        if (!text_equal(&h->path, to))
            continue;
        used |= s == NULL || !s->lapsed;
        if (s != NULL && s->lapsed)
            note_lapsed(s, &lapsed);
    }
    struct m_claim all = {.end = UINT64_MAX, .exclusive = true};
    if (brings && (used || m_admits(m, to, from, &all, &lapsed) != LOCK_OK))
        return LOCK_EXISTS;
    *ret_lapsed = brings ? lapsed : NULL;
    return LOCK_OK;
}

/* Move the session's locks to the new name. */
static void bring_locks(struct model *m,
                        const struct lock_command *c,
                        const struct text *from,
                        const struct text *to)
{
    struct m_hold *at[M_HOLDS_MAX];
    unsigned n = m_holds_at(m, from, at);
    for (unsigned i = 0; i < n; i++) {
        if (!is_own_lock(at[i], c))
            continue;
        m_effect_hold(m, LOCK_EFFECT_RENAMED, at[i]);
        m_effect_path(m, to, 1);
        at[i]->path = *to;
        m_refuse_converts(m, from, at[i]->token, at[i]->c.start);
        m_touch(m, from, 0, UINT64_MAX); /* Waiters for the old name can now acquire it. */
    }
}

static int may_leave(struct model *m,
                     const struct lock_command *c,
                     const struct target *at,
                     struct m_session **ret_lapsed)
{
    if (at->directory ? at->lease == NULL && m_is_made_by_lease(m, &at->path) : is_of_lease(m, at))
        return LOCK_NOT_OWNER;
    if (at->lease != NULL && (c->flags & LOCK_F_LEAVE) == 0)
        return LOCK_INVALID;
    if (!at->directory && !at->has_file && at->lease == NULL && (c->flags & LOCK_F_MAKE) == 0)
        return LOCK_NOT_FOUND;
    return others(m, c, &at->path, ret_lapsed);
}

/* Rename between two names of one file. Both names remain, but the locks leave the first. */
static int rename_to_itself(struct model *m,
                            const struct lock_command *c,
                            const struct target *at,
                            const struct text *to,
                            struct m_session **ret_lapsed)
{
    int code = may_bring_locks(m, c, &at->path, to, ret_lapsed);
    if (code != LOCK_OK || *ret_lapsed != NULL)
        return code;
    if (at->lease != NULL) {
        m_leave_all(m, c->token);
        m_tell_file(m, LOCK_EFFECT_FILE, &at->path);
    }
    bring_locks(m, c, &at->path, to);
    return LOCK_OK;
}

static int rename_name(struct model *m,
                       const struct lock_command *c,
                       struct target *at,
                       struct m_session **ret_lapsed)
{
    struct text to = text_of(c->paths[1]), from = at->path;
    struct target there = {.path = to};
    int code = m_resolve(m, &to, (c->flags & LOCK_F_PARENTS) != 0, &there.missing);
    if (code != LOCK_OK)
        return code;
    const struct m_node *n = m_node(m, &to);
    there.exists = n != NULL;
    if (n != NULL && n->directory)
        return LOCK_IS_DIR;
    if (is_leased(m, &to))
        return LOCK_EXISTS;
    const struct m_name *other = m_name(m, &to);
    if (other != NULL && (c->flags & LOCK_F_REPLACE) == 0)
        return LOCK_EXISTS;
    if (other != NULL && at->has_file && other->file == m_name(m, &from)->file)
        return rename_to_itself(m, c, at, &to, ret_lapsed);
    bool is_new = !at->has_file && at->lease == NULL;
    code = is_new ? may_make(m, c, &there, 0, 0) : may_make(m, c, at, 0, there.missing);
    if (code == LOCK_OK)
        code = may_bring_locks(m, c, &from, &to, ret_lapsed);
    if (code != LOCK_OK || *ret_lapsed != NULL)
        return code;
    if (other != NULL)
        m_name_drop(m, &to);
    if (is_new) {
        make(m, c, &there, bytes_of(NULL, 0));
        bring_locks(m, c, &from, &to);
        m_tell_file(m, LOCK_EFFECT_FILE, &to);
        return LOCK_OK;
    }
    make(m, c, at, at->lease != NULL ? text_bytes(&at->lease->note) : bytes_of(NULL, 0));
    m_make_lock(m, &to);
    if (at->lease != NULL)
        m_leave_all(m, c->token);
    m_tell_file(m, LOCK_EFFECT_REMOVED, &from);
    struct m_name *name = m_name(m, &from);
    name->path = to;
    name->hold = 0;
    m_touch(m, &from, 1, 0);
    bring_locks(m, c, &from, &to);
    m_tell_file(m, LOCK_EFFECT_FILE, &to);
    return LOCK_OK;
}

int m_rename_file(struct model *m, const struct lock_command *c)
{
    if (!apart(c) || !perm_ok(c->perm))
        return LOCK_INVALID;
    struct text to = text_of(c->paths[1]);
    for (;;) {
        struct target at;
        struct m_session *lapsed = NULL;
        int code = find(m, c, &at);
        if (code == LOCK_OK)
            code = may_leave(m, c, &at, &lapsed);
        if (code == LOCK_OK && lapsed == NULL)
            code = at.directory ? m_may_move(m, c, &at.path, &lapsed)
                                : rename_name(m, c, &at, &lapsed);
        if (code != LOCK_OK || (lapsed == NULL && !at.directory))
            return code;
        if (lapsed == NULL) {
            if (at.lease != NULL)
                m_leave_all(m, c->token);
            m_move(m, &at.path, &to);
            bring_locks(m, c, &at.path, &to);
            return LOCK_OK;
        }
        m_session_end(m, lapsed);
        m_settle(m);
    }
}
