/* Checks small files against the log.  Written contents must persist until a command changes them,
 * in every table at the same index.  No lock may be acquired by creating a name that a file
 * occupies. */
#include "tests/sim/sim.h"

#include <stdlib.h>
#include <string.h>

#include "raftstore/lock/resolve.h"
#include "raftstore/lock/view.h"

/* The state of a path, starting at a log index. */
struct version {
    uint64_t index;
    uint64_t id;   /* File ID; 0 = no file. */
    uint64_t sum;  /* Checksum of the contents. */
    size_t size;   /* Size of the contents. */
    bool is_bound; /* The file is removed with its lease. */
};

struct place {
    char path[LOCK_PATH_BYTES_MAX + 1];
    struct version *versions;
    size_t n, n_alloc;
    uint64_t changed_index; /* Where a file or lease last left the name or moved to it. */
};

struct text {
    uint64_t id; /* The file ID. */
    struct buf bytes;
};

/* A successful WRITE, or a NOTE (a write to a held lock). */
struct written {
    uint64_t sum; /* line_sum() */
    uint64_t index;
};

struct files {
    struct place *places;
    size_t n_places;
    struct text *texts; /* Current file contents. */
    size_t n_texts;
    struct written *written;
    size_t n_written, n_written_alloc;
    uint64_t index;             /* The newest. */
    uint64_t directories_index; /* Where a subdirectory was last renamed or removed. */
};

static void know_place(struct files *f, struct bytes path);

struct files *files_new(void)
{
    struct files *f = xcalloc(1, sizeof *f);
    for (unsigned path = SUBDIRECTORY_PATH; path < ALL_PATHS; path++)
        know_place(
            f, bytes_str(world_path(path))); /* No effect names the files of a moved directory. */
    return f;
}

void files_free(struct files *f)
{
    for (size_t i = 0; i < f->n_places; i++)
        free(f->places[i].versions);
    for (size_t i = 0; i < f->n_texts; i++)
        buf_deinit(&f->texts[i].bytes);
    free(f->places);
    free(f->texts);
    free(f->written);
    free(f);
}

/* ---- Paths and their versions ------------------------------------------------------------ */

static struct place *find_place(const struct files *f, struct bytes path)
{
    for (size_t i = 0; i < f->n_places; i++) {
        if (bytes_equal(bytes_str(f->places[i].path), path))
            return &f->places[i];
    }
    return NULL;
}

static void add_version(struct place *p, const struct version *v)
{
    if (p->n == p->n_alloc) {
        p->n_alloc = p->n_alloc == 0 ? 8 : p->n_alloc * 2;
        p->versions = xrealloc(p->versions, p->n_alloc * sizeof *p->versions);
    }
    p->versions[p->n++] = *v;
}

static void know_place(struct files *f, struct bytes path)
{
    if (path.size == 0 || path.size > LOCK_PATH_BYTES_MAX || find_place(f, path) != NULL)
        return;
    f->places = xrealloc(f->places, (f->n_places + 1) * sizeof *f->places);
    struct place *p = &f->places[f->n_places++];
    *p = (struct place){0};
    memcpy(p->path, path.data, path.size);
    add_version(p, &(struct version){0});
}

static const struct version *version_at(const struct place *p, uint64_t index)
{
    size_t i = p->n - 1;
    while (i > 0 && p->versions[i].index > index)
        i--;
    return &p->versions[i];
}

static struct version version_of(const struct lock_file_view *v, uint64_t index)
{
    return (struct version){index, v->id, v->id != 0 ? check_hash(v->text) : 0, v->text.size,
                            v->hold_token != 0};
}

static bool is_same(const struct version *a, const struct version *b)
{
    return a->id == b->id && a->sum == b->sum && a->size == b->size && a->is_bound == b->is_bound;
}

/* ---- Texts ------------------------------------------------------------------------------- */

static struct text *find_text(struct files *f, uint64_t id)
{
    for (size_t i = f->n_texts; i-- > 0;) {
        if (f->texts[i].id == id)
            return &f->texts[i];
    }
    return NULL;
}

static struct text *need_text(struct files *f, uint64_t id)
{
    struct text *t = find_text(f, id);
    if (t != NULL)
        return t;
    f->texts = xrealloc(f->texts, (f->n_texts + 1) * sizeof *f->texts);
    f->texts[f->n_texts] = (struct text){.id = id};
    return &f->texts[f->n_texts++];
}

/* Apply a WRITE to a file's contents. */
static void write_text(struct buf *text, const struct lock_command *c)
{
    size_t at = (c->flags & LOCK_F_APPEND) != 0 ? text->size : (size_t)c->start;
    size_t end = at + c->note.size;
    bool is_cut = (c->flags & LOCK_F_CUT) != 0;
    if (c->note.size == 0 && !is_cut)
        return;
    while (text->size < end)
        buf_add(text, "", 1);
    if (c->note.size > 0)
        memcpy((uint8_t *)text->data + at, c->note.data, c->note.size);
    text->size = is_cut ? end : text->size;
}

/* Hash a text without its final newline, which notes do not have. */
static uint64_t line_sum(struct bytes text)
{
    const uint8_t *p = text.data;
    return check_hash(bytes_of(p, text.size - (text.size > 0 && p[text.size - 1] == '\n')));
}

static void remember_written(struct files *f, uint64_t index, const struct lock_command *c)
{
    if (f->n_written == f->n_written_alloc) {
        f->n_written_alloc = f->n_written_alloc == 0 ? 64 : f->n_written_alloc * 2;
        f->written = xrealloc(f->written, f->n_written_alloc * sizeof *f->written);
    }
    f->written[f->n_written++] = (struct written){line_sum(c->note), index};
}

/* ---- A command --------------------------------------------------------------------------- */

/* A command finds a name by the ID of its directory, which may have been renamed. */
static bool has_name(const struct place *p, struct bytes path)
{
    const char *slash = strchr(p->path, '/');
    size_t skipped = slash != NULL ? (size_t)(slash - p->path) : 0;
    return path.size == strlen(p->path) &&
           memcmp((const char *)path.data + skipped, p->path + skipped, path.size - skipped) == 0;
}

static bool is_subdirectory(struct bytes path)
{
    return bytes_equal(path, bytes_str(world_directory(0))) ||
           bytes_equal(path, bytes_str(world_directory(1)));
}

/* Return true if the command removes or renames this file at this path. */
static bool is_taken(const struct lock_command *c, const struct place *p, uint64_t id)
{
    bool renames = c->op == LOCK_OP_RENAME && (c->flags & LOCK_F_FILE) != 0;
    if (c->op != LOCK_OP_REMOVE && !renames)
        return false;
    if (is_subdirectory(c->paths[0]))
        return renames && strncmp(p->path, c->paths[0].data, c->paths[0].size) == 0;
    return c->token == id || has_name(p, c->paths[0]) || (renames && has_name(p, c->paths[1]));
}

/* Return true if the command replaces a holder's lock on this file with a lease. */
static bool is_reinstated(const struct lock_command *c, uint64_t id)
{
    return c->op == LOCK_OP_ACQUIRE && c->held_by.size > 0 && c->entry_id == id;
}

static void judge_change(struct world *w,
                         const struct place *p,
                         const struct version *now,
                         const struct lock_command *c,
                         const struct lock_result *r)
{
    const struct version *old = &p->versions[p->n - 1];
    bool done = r->code == LOCK_OK && !r->repeated;
    if (old->id == 0 || old->is_bound || (done && now->is_bound && is_reinstated(c, old->id)))
        return;
    if ((now->id != old->id || now->is_bound) && !(done && is_taken(c, p, old->id)))
        world_fail(w, "file %llu is gone from %s, but no command removed it",
                   (unsigned long long)old->id, p->path);
    else if (now->id == old->id && (now->sum != old->sum || now->size != old->size) &&
             !(done && c->op == LOCK_OP_WRITE && r->token == old->id))
        world_fail(w, "file %llu at %s changed without a write", (unsigned long long)old->id,
                   p->path);
}

/* A WRITE without data that creates the file of a lease fills it with the lease's note. */
static bool has_kept_note(const struct files *f, const struct lock_command *c, struct bytes text)
{
    if (c->op != LOCK_OP_WRITE || c->token == 0 || c->note.size > 0 || (c->flags & LOCK_F_CUT) != 0)
        return false;
    for (size_t i = f->n_written; i-- > 0;) {
        if (f->written[i].sum == line_sum(text))
            return true;
    }
    return false;
}

/* Record the state of a path after the command. */
static void look(struct world *w,
                 const struct lock_table *t,
                 struct place *p,
                 const struct lock_command *c,
                 const struct lock_result *r)
{
    struct files *f = w->files;
    struct lock_file_view view = lock_lookup(t, bytes_str(p->path)).file;
    struct version now = version_of(&view, f->index);
    if (is_same(&now, &p->versions[p->n - 1]))
        return;
    bool is_new = p->versions[p->n - 1].id != now.id;
    judge_change(w, p, &now, c, r);
    if (is_new && p->versions[p->n - 1].id != 0)
        p->changed_index = f->index;
    add_version(p, &now);
    if (now.id == 0)
        return;
    struct text *text = need_text(f, now.id);
    bool is_written = c->op == LOCK_OP_WRITE && r->code == LOCK_OK && r->token == now.id &&
                      !(is_new && has_kept_note(f, c, view.text));
    if (is_written && check_hash(buf_bytes(&text->bytes)) != now.sum)
        world_fail(w, "file %llu at %s does not say what was written", (unsigned long long)now.id,
                   p->path);
    text->bytes.size = 0;
    buf_add(&text->bytes, view.text.data, view.text.size);
}

/* Has the command removed or renamed the file at this path before its effect `n`? */
static bool was_vacated(const struct lock_effects *effects, size_t n, const char *path)
{
    while (n-- > 0) {
        const struct lock_effect *e = &effects->list[n];
        bool is_of_file = e->type == LOCK_EFFECT_REMOVED || e->type == LOCK_EFFECT_FILE;
        if (is_of_file && bytes_equal(e->path, bytes_str(path)))
            return e->type == LOCK_EFFECT_REMOVED;
    }
    return false;
}

/* If a lock is acquired by creating a name, check that the name was free. */
static void judge_grant(struct world *w,
                        const struct lock_command *c,
                        const struct lock_effects *effects,
                        size_t n)
{
    const struct lock_effect *e = &effects->list[n];
    bool makes = e->kind == LOCK_KIND_EXCL || e->kind == LOCK_KIND_MKDIR ||
                 e->kind == LOCK_KIND_SYMLINK || e->kind == LOCK_KIND_DIRECTORY;
    bool renames = e->type == LOCK_EFFECT_RENAMED && (c->flags & LOCK_F_FILE) == 0;
    if (!makes || (e->type != LOCK_EFFECT_GRANTED && !renames))
        return;
    const struct place *p = find_place(w->files, renames ? e->path2 : e->path);
    const struct version *old = p != NULL ? &p->versions[p->n - 1] : NULL;
    if (old != NULL && old->id != 0 && !old->is_bound && !was_vacated(effects, n, p->path) &&
        !is_reinstated(c, old->id))
        world_fail(w, "token %llu is granted for making %s, where file %llu stands",
                   (unsigned long long)e->token, p->path, (unsigned long long)old->id);
}

static void forget_texts(struct files *f)
{
    for (size_t i = f->n_texts; i-- > 0;) {
        bool stands = false;
        for (size_t k = 0; k < f->n_places && !stands; k++)
            stands = f->places[k].versions[f->places[k].n - 1].id == f->texts[i].id;
        if (stands)
            continue;
        buf_deinit(&f->texts[i].bytes);
        f->texts[i] = f->texts[--f->n_texts];
    }
}

static void note_move(struct files *f, struct bytes path)
{
    know_place(f, path);
    find_place(f, path)->changed_index = f->index;
}

static void
note_moves(struct files *f, const struct lock_command *c, const struct lock_effects *effects)
{
    bool renames = c->op == LOCK_OP_RENAME && effects->result.code == LOCK_OK;
    if (renames && is_subdirectory(c->paths[0]))
        f->directories_index = f->index;
    else if (renames) /* The source may have had no file. */
        note_move(f, c->paths[0]);
    for (size_t i = 0; i < effects->n; i++) {
        const struct lock_effect *e = &effects->list[i];
        if (e->type == LOCK_EFFECT_RENAMED) {
            note_move(f, e->path);
            note_move(f, e->path2);
        }
        if ((e->type == LOCK_EFFECT_RMDIR || e->type == LOCK_EFFECT_ENDED) &&
            is_subdirectory(e->path))
            f->directories_index = f->index;
    }
}

void files_add(struct world *w,
               const struct lock_table *t,
               uint64_t index,
               const struct lock_command *c,
               const struct lock_effects *effects)
{
    struct files *f = w->files;
    const struct lock_result *r = &effects->result;
    bool done = r->code == LOCK_OK && !r->repeated;
    f->index = index;
    if (done && (c->op == LOCK_OP_WRITE || c->op == LOCK_OP_NOTE))
        remember_written(f, index, c);
    note_moves(f, c, effects);
    for (size_t i = 0; i < effects->n; i++) {
        know_place(f, effects->list[i].path);
        know_place(f, effects->list[i].path2);
    }
    /* A new feature level turns the notes of leases into files, without an effect. */
    if ((effects->n == 0 && c->op != LOCK_OP_LEVEL) || lock_level(t) < LOCK_LEVEL_FILES)
        return;
    for (size_t i = 0; i < effects->n; i++)
        judge_grant(w, c, effects, i);
    if (done && c->op == LOCK_OP_LINK) /* It may create its source, which no effect names. */
        know_place(f, c->paths[0]);
    if (done && c->op == LOCK_OP_WRITE)
        write_text(&need_text(f, r->token)->bytes, c);
    for (size_t i = 0; i < f->n_places; i++)
        look(w, t, &f->places[i], c, r);
    forget_texts(f);
}

/* ---- Tables ------------------------------------------------------------------------------ */

void files_check(struct world *w, const struct lock_table *t, uint64_t index, unsigned node)
{
    const struct files *f = w->files;
    for (size_t i = 0; i < f->n_places && index <= f->index; i++) {
        const struct place *p = &f->places[i];
        const struct version *there = version_at(p, index);
        struct lock_file_view view = lock_lookup(t, bytes_str(p->path)).file;
        struct version now = version_of(&view, index);
        if (!is_same(&now, there))
            world_fail(w, "at index %llu node %u has file %llu of %zu bytes at %s, not %llu of %zu",
                       (unsigned long long)index, node, (unsigned long long)now.id, now.size,
                       p->path, (unsigned long long)there->id, there->size);
    }
}

/* ---- Results that programs observe -------------------------------------------------------- */

/* Return true if a version that satisfies `fits` existed at the path at any time since the
 * index. */
static bool stood(const struct world *w,
                  const char *path,
                  uint64_t index,
                  bool (*fits)(const struct version *v, uint64_t sum),
                  uint64_t sum)
{
    const struct place *p = find_place(w->files, bytes_str(path));
    if (p == NULL)
        return fits(&(struct version){0}, sum);
    for (size_t i = p->n; i-- > 0;) {
        if (fits(&p->versions[i], sum))
            return true;
        if (p->versions[i].index <= index)
            return false;
    }
    return false;
}

static bool says(const struct version *v, uint64_t sum)
{
    return v->id != 0 && v->size > 0 ? v->sum == sum : sum == 0;
}

static bool is_free(const struct version *v, uint64_t sum)
{
    (void)sum;
    return v->id == 0 || v->is_bound;
}

void world_was_read(struct world *w, const char *path, struct bytes text, uint64_t since_index)
{
    uint64_t sum = text.size > 0 ? check_hash(text) : 0;
    if (!stood(w, path, since_index, says, sum))
        world_fail(w, "%s reads \"%.*s\", which it has not said since index %llu", path,
                   (int)(text.size < 80 ? text.size : 80), (const char *)text.data,
                   (unsigned long long)since_index);
}

bool world_file_had_text(const struct world *w,
                         uint64_t id,
                         struct bytes text,
                         uint64_t since_index)
{
    uint64_t sum = text.size > 0 ? check_hash(text) : 0;
    uint64_t newest = 0;  /* The index of the file's last change up to since_index. */
    uint64_t matched = 0; /* The highest index at which it had the text. */
    for (size_t i = 0; i < w->files->n_places; i++) {
        const struct place *p = &w->files->places[i];
        for (const struct version *v = p->versions; v < p->versions + p->n; v++) {
            if (v->id == id && v->index <= since_index && v->index > newest)
                newest = v->index;
            if (v->id == id && v->index > matched && says(v, sum))
                matched = v->index;
        }
    }
    return matched != 0 ? matched >= newest : newest == 0 && text.size == 0;
}

/* Return true if the path still had this version after the command at the index, or had it later. */
static bool is_since(const struct place *p, const struct version *v, uint64_t index)
{
    return v == &p->versions[p->n - 1] || v[1].index > index;
}

bool world_file_was_stored(const struct world *w,
                           uint64_t id,
                           struct bytes text,
                           uint64_t since_index)
{
    for (const struct place *p = w->files->places; p < w->files->places + w->files->n_places; p++) {
        for (const struct version *v = p->versions; v < p->versions + p->n; v++) {
            if (v->id == id && !v->is_bound && is_since(p, v, since_index) &&
                says(v, check_hash(text)))
                return true;
        }
    }
    return false;
}

bool world_file_always_had_contents(const struct world *w, uint64_t id, uint64_t since_index)
{
    for (const struct place *p = w->files->places; p < w->files->places + w->files->n_places; p++) {
        for (const struct version *v = p->versions; v < p->versions + p->n; v++) {
            if (v->id == id && is_since(p, v, since_index) && (v->is_bound || v->size == 0))
                return false;
        }
    }
    return world_has_file_number(w, id);
}

void world_was_missing(struct world *w, const char *path, uint64_t since_index)
{
    if (!stood(w, path, since_index, is_free, 0))
        world_fail(w, "%s was not found, but has existed since before index %llu", path,
                   (unsigned long long)since_index);
}

uint64_t world_file_since(const struct world *w, const char *path, uint64_t since_index)
{
    const struct place *p = find_place(w->files, bytes_str(path));
    for (size_t i = p != NULL ? p->n : 0; i-- > 0;) {
        if (p->versions[i].is_bound || p->versions[i].id != p->versions[p->n - 1].id)
            return 0;
        if (p->versions[i].index <= since_index)
            return p->versions[i].id;
    }
    return 0;
}

bool world_directories_changed(const struct world *w, uint64_t since_index)
{
    return w->files->directories_index > since_index;
}

bool world_name_changed(const struct world *w, const char *path, uint64_t since_index)
{
    const struct place *p = find_place(w->files, bytes_str(path));
    return (p != NULL && p->changed_index > since_index) ||
           (strchr(path, '/') != NULL && world_directories_changed(w, since_index));
}

uint64_t world_file_of_lock(const struct lock_table *t, struct bytes path)
{
    char text[LOCK_PATH_BYTES_MAX + 1] = "";
    if (!lock_path_is_removed(path))
        return lock_lookup(t, path).file.id;
    memcpy(text, path.data, path.size);
    return strtoull(strrchr(text, '/') + 1, NULL, 10);
}

bool world_is_file_held(const struct lock_table *t, struct bytes path, uint64_t file_id)
{
    struct lock_target file = {.path = path, .file_id = file_id};
    char buffer[LOCK_PATH_BYTES_MAX];
    struct bytes now;
    return lock_lookup(t, path).n_holds > 0 ||
           (lock_locate(t, &file, buffer, &now) == LOCK_OK && lock_lookup(t, now).n_holds > 0);
}

uint64_t world_file_at(const struct world *w, const char *path)
{
    const struct place *p = find_place(w->files, bytes_str(path));
    return p != NULL ? p->versions[p->n - 1].id : 0;
}

bool world_has_file_number(const struct world *w, uint64_t id)
{
    bool found = false;
    for (size_t i = 0; i < w->files->n_places && id != 0 && !found; i++) {
        const struct place *p = &w->files->places[i];
        found = p->n > 0 && p->versions[p->n - 1].id == id;
    }
    return found;
}
