/* The model's small files: their contents, their names, and the file that remains after a release.
 */
#include "tests/model/model.h"

#include <assert.h>
#include <stdlib.h>

struct m_file *m_file(struct model *m, uint64_t id)
{
    for (unsigned i = 0; i < m->n_files; i++) {
        if (m->files[i]->id == id)
            return m->files[i];
    }
    return NULL;
}

struct m_name *m_name(struct model *m, const struct text *path)
{
    for (unsigned i = 0; i < m->n_names; i++) {
        if (text_equal(&m->names[i].path, path))
            return &m->names[i];
    }
    return NULL;
}

/* Return the file's first name, ordered by directory age and then bytewise. */
const struct m_name *m_first_name(struct model *m, uint64_t id)
{
    const struct m_name *best = NULL;
    uint64_t best_in = 0;
    for (unsigned i = 0; i < m->n_names; i++) {
        const struct m_name *n = &m->names[i];
        struct text up = m_parent(&n->path);
        uint64_t in = m_node(m, &up)->id;
        if (n->file != id)
            continue;
        if (best == NULL || in < best_in ||
            (in == best_in && bytes_compare(text_bytes(&n->path), text_bytes(&best->path)) < 0)) {
            best = n;
            best_in = in;
        }
    }
    return best;
}

void m_tell_file(struct model *m, int type, const struct text *path)
{
    const struct m_name *n = m_name(m, path);
    struct lock_effect *e = m_effect(m, type);
    e->token = n->file;
    e->uid = m_file(m, n->file)->uid;
    m_effect_path(m, path, 0);
}

struct m_file *m_file_make(struct model *m, uint64_t id, uint32_t uid, uint32_t gid, uint32_t perm)
{
    struct m_file *f = calloc(1, sizeof *f);
    *f = (struct m_file){.id = id, .uid = uid, .gid = gid, .perm = perm};
    f->written = f->changed = m->stamp;
    assert(m->n_files < M_FILES_MAX);
    m->files[m->n_files++] = f;
    return f;
}

void m_name_add(struct model *m, const struct text *path, uint64_t file, uint64_t hold)
{
    assert(m->n_names < M_FILES_MAX && m_name(m, path) == NULL);
    m->names[m->n_names++] = (struct m_name){*path, file, hold};
}

/* Remove a name, and the file too if that was its last name. */
void m_name_drop(struct model *m, const struct text *path)
{
    struct m_name *n = m_name(m, path);
    uint64_t id = n->file;
    m_tell_file(m, LOCK_EFFECT_REMOVED, path);
    *n = m->names[--m->n_names];
    m_touch(m, path, 1, 0);
    for (unsigned i = 0; i < m->n_names; i++) {
        if (m->names[i].file == id)
            return;
    }
    for (unsigned i = 0; i < m->n_files; i++) {
        if (m->files[i]->id == id) {
            free(m->files[i]);
            m->files[i] = m->files[--m->n_files];
            return;
        }
    }
}

void m_write(struct model *m, struct m_file *f, uint64_t at, struct bytes text, bool cut)
{
    uint64_t end = at + text.size;
    assert(end <= LOCK_FILE_BYTES_MAX);
    if (text.size > 0)
        memcpy(f->text + at, text.data, text.size);
    if (cut) /* Beyond the size all is zero. */
        memset(f->text + end, 0, sizeof f->text - end);
    if (cut || (text.size > 0 && end > f->size))
        f->size = end;
    f->mtime = 0;
    f->written = f->changed = m->stamp;
}

bool m_makes_directory(int kind)
{
    return kind == LOCK_KIND_MKDIR || kind == LOCK_KIND_DIRECTORY;
}

static struct m_hold *with_token(struct model *m, uint64_t token)
{
    for (unsigned i = 0; i < m->n_holds; i++) {
        if (m->holds[i]->token == token)
            return m->holds[i];
    }
    return NULL;
}

/* The leases that are names of one file, as link(2) makes them. */
static unsigned linked(struct model *m, struct m_hold *h, struct m_hold **ret)
{
    unsigned n = 0;
    struct m_hold *at = h;
    do {
        ret[n++] = at;
        at = at->twin == 0 ? h : with_token(m, at->twin);
    } while (at != h);
    return n;
}

static bool lacks_name(struct model *m, const struct m_hold *h)
{
    const struct m_node *n = m_node(m, &h->path);
    return !m_makes_directory(h->kind) && !n->directory && m_name(m, &h->path) == NULL;
}

/* Create a lease's file, with the inode number that stat(2) shows and a name for each link. */
void m_lease_file(struct model *m, struct m_hold *h, struct bytes text)
{
    struct m_hold *all[8];
    uint64_t id = h->file != 0 ? h->file : h->token;
    unsigned n = linked(m, h, all);
    if (m_file(m, id) == NULL) {
        struct m_file *f = m_file_make(m, id, h->uid, h->gid, h->perm);
        m_write(m, f, 0, text, false);
    }
    for (unsigned i = 0; i < n; i++) {
        if (lacks_name(m, all[i]))
            m_name_add(m, &all[i]->path, id, all[i]->token);
    }
}

/* Return true if the hold is the last remaining range of its grant. */
static bool is_last_piece(struct model *m, const struct m_hold *h)
{
    for (unsigned i = 0; i < m->n_holds; i++) {
        if (m->holds[i] != h && m->holds[i]->token == h->token)
            return false;
    }
    return true;
}

void m_file_of_hold_ended(struct model *m, const struct m_hold *was)
{
    const struct m_name *n = m_name(m, &was->path);
    if (n != NULL && n->hold == was->token && with_token(m, was->token) == NULL)
        m_name_drop(m, &was->path);
}

/* Keep the hold's file after its release. Return: true if this makes a new persistent file. */
static bool leave_file(struct model *m, struct m_hold *h)
{
    struct m_name *n = m_name(m, &h->path);
    if (m_is_tree(&h->path) || m_node(m, &h->path)->directory || (n != NULL && n->hold != h->token))
        return false;
    if (n == NULL && h->bound)
        m_name_add(m, &h->path, m_file_make(m, m->next_token++, h->uid, h->gid, h->perm)->id, 0);
    else if (n == NULL)
        m_lease_file(m, h, text_bytes(&h->note));
    m_name(m, &h->path)->hold = 0;
    return true;
}

/* Release a hold and keep its file or directory. */
bool m_leave(struct model *m, struct m_hold *h)
{
    bool left = false;
    if (is_last_piece(m, h) && m_makes_directory(h->kind))
        m_leave_directory(m, h);
    else if (is_last_piece(m, h))
        left = leave_file(m, h);
    m_end(m, h, LOCK_RELEASED);
    return left;
}

/* Apply m_leave() to every range of a grant. */
void m_leave_all(struct model *m, uint64_t token)
{
    for (;;) {
        struct m_hold *first = NULL;
        for (unsigned i = 0; i < m->n_holds; i++) {
            struct m_hold *h = m->holds[i];
            if (h->token == token && (first == NULL || h->c.start < first->c.start))
                first = h;
        }
        if (first == NULL)
            return;
        (void)m_leave(m, first);
    }
}
