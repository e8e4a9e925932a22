#include "tests/model/identity/oracle.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "tests/model/identity/clients.h"

#define TREE_NAME ".holdfast"

static const char *violation(const char *rule, const struct request *r)
{
    static char text[2 * STATE_PATH_MAX];
    (void)snprintf(text, sizeof text, "%s (owner %s at %s)", rule, r->owner, r->path);
    return text;
}

static bool is_tree(const struct request *r)
{
    return strstr(r->path, TREE_NAME) != NULL;
}

static bool is_created_lease(const struct request *r)
{
    return r->kind != LOCK_KIND_API && !request_is_advisory(r);
}

static bool tree_covers(const struct request *tree, const char *path)
{
    return path[0] != '/' && strcmp(tree->path, path) != 0 &&
           strncmp(tree->path, path, strlen(tree->path) - strlen(TREE_NAME)) == 0;
}

static bool tree_covers_file(const struct state *s, const struct request *tree, uint64_t file_id)
{
    for (size_t i = 0; i < s->n_files; i++) {
        if (s->files[i].id == file_id && tree_covers(tree, s->files[i].path))
            return true;
    }
    return false;
}

/* ---- Mutual exclusion ---- */

static bool
conflict(const struct state *s, const struct request *a, const struct request *b, bool across_links)
{
    if ((!a->exclusive && !b->exclusive) || strcmp(a->owner, b->owner) == 0)
        return false;
    uint64_t file_id = across_links ? state_file_id(s, b->path) : 0;
    /* The lease of an empty directory does not block a tree lock. */
    bool is_exempt = b->kind == LOCK_KIND_DIRECTORY && s->level >= LOCK_LEVEL_FAIRNESS;
    if (is_tree(a) && !is_exempt && (tree_covers(a, b->path) || tree_covers_file(s, a, file_id)))
        return true;
    if (a->start > b->end || b->start > a->end)
        return false;
    /* An older mount can link another owner's lease file.  Each lease locks its own name. */
    return strcmp(a->path, b->path) == 0 || (file_id != 0 && file_id == state_file_id(s, a->path) &&
                                             !(is_created_lease(a) && is_created_lease(b)));
}

static bool owners_conflict(const struct state *s, const char *first, const char *second)
{
    for (const struct request *a = s->holds; a < s->holds + s->n_holds; a++) {
        for (const struct request *b = s->holds; b < s->holds + s->n_holds; b++) {
            if (strcmp(a->owner, first) == 0 && strcmp(b->owner, second) == 0 &&
                conflict(s, a, b, true))
                return true;
        }
    }
    return false;
}

/* Below the identity level each name of a file has its own lock.  Such holds outlast the level
 * rise, but no new conflict may appear after it. */
static const char *check_exclusion(const struct step *step)
{
    const struct state *s = step->after;
    for (const struct request *a = s->holds; a < s->holds + s->n_holds; a++) {
        for (const struct request *b = s->holds; b < s->holds + s->n_holds; b++) {
            if (conflict(s, a, b, false))
                return violation("two holds conflict on one name or in one tree", b);
            if (s->level >= LOCK_LEVEL_IDENTITY && conflict(s, a, b, true) &&
                !owners_conflict(step->before, a->owner, b->owner))
                return violation("two holds conflict on one file", b);
        }
    }
    return NULL;
}

/* ---- Descriptors ---- */

static const char *check_bound(const struct state *s, const struct request *list, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        uint64_t file_id = clients_bound_file(list[i].owner);
        if (file_id != 0 && file_id != state_file_id(s, list[i].path))
            return violation("a descriptor's hold or waiter is not at its file", &list[i]);
    }
    return NULL;
}

/* An unlock through a descriptor reaches the file under any name. */
static const char *check_release(const struct step *step)
{
    const struct lock_command *c = step->command;
    const struct lock_result *r = &step->effects->result;
    if (c->op != LOCK_OP_RELEASE || c->token != 0 || r->code == LOCK_NO_SESSION)
        return NULL;
    if (r->code == LOCK_LIMIT && c->start > 0 && c->end != LOCK_RANGE_END)
        return NULL; /* Splitting a hold may exceed a quota. */
    for (size_t i = 0; i < step->after->n_holds; i++) {
        const struct request *h = &step->after->holds[i];
        if (bytes_equal(bytes_str(h->owner), c->owner) && clients_bound_file(h->owner) != 0 &&
            h->token < step->before->next_token && h->start <= c->end && c->start <= h->end)
            return violation("a hold survived its release", h);
    }
    return NULL;
}

static bool any_on_file(const struct state *s, const struct request *list, size_t n, uint64_t id)
{
    for (size_t i = 0; i < n; i++) {
        if (state_file_id(s, list[i].path) == id ||
            (is_tree(&list[i]) && tree_covers_file(s, &list[i], id)))
            return true;
    }
    return false;
}

/* In particular, the holders of a removed file never block the next file with that name. */
static const char *check_refusal(const struct step *step)
{
    const struct lock_command *c = step->command;
    const struct state *s = step->after;
    if (c->op != LOCK_OP_ACQUIRE || c->file_id == 0 || (c->flags & LOCK_F_OR_NAME) != 0 ||
        step->effects->result.code != LOCK_CONFLICT ||
        any_on_file(s, s->holds, s->n_holds, c->file_id) ||
        any_on_file(s, s->waiters, s->n_waiters, c->file_id))
        return NULL;
    return "a lock request was refused although its file is neither held nor awaited";
}

/* ---- Waiters ---- */

static bool waits_or_was_answered(const struct step *step, const struct request *w)
{
    for (size_t i = 0; i < step->after->n_waiters; i++) {
        const struct request *now = &step->after->waiters[i];
        if (now->session_id == w->session_id && now->seq == w->seq)
            return true;
    }
    for (size_t i = 0; i < step->effects->n; i++) {
        const struct lock_effect *e = &step->effects->list[i];
        if (e->waited && e->session_id == w->session_id && e->seq == w->seq)
            return true;
    }
    return false;
}

static const char *check_waiters(const struct step *step)
{
    for (size_t i = 0; i < step->before->n_waiters; i++) {
        if (!waits_or_was_answered(step, &step->before->waiters[i]))
            return violation("a waiter disappeared without a response", &step->before->waiters[i]);
    }
    return NULL;
}

/* ---- Fencing tokens ---- */

/* flock and fcntl hold every name of the file; any other holder knows one name. */
static bool holds_name(const struct state *s, const struct request *h, const char *name)
{
    uint64_t file_id = request_is_advisory(h) ? state_file_id(s, h->path) : 0;
    return strcmp(h->path, name) == 0 || (file_id != 0 && file_id == state_file_id(s, name));
}

static bool held_name_before(const struct state *s, uint64_t token, const char *name)
{
    for (size_t i = 0; i < s->n_holds; i++) {
        if (s->holds[i].token == token && holds_name(s, &s->holds[i], name))
            return true;
    }
    return false;
}

static void record_token(struct oracle *o, const char *name, uint64_t token)
{
    size_t i = 0;
    while (i < o->n_names && strcmp(o->highest[i].path, name) != 0)
        i++;
    if (i == o->n_names) {
        assert(o->n_names < ORACLE_NAMES_MAX);
        memcpy(o->highest[o->n_names++].path, name, strlen(name) + 1);
    }
    if (token > o->highest[i].id)
        o->highest[i].id = token;
}

static const char *check_tokens(const struct oracle *o, const struct step *step)
{
    const struct state *s = step->after;
    for (size_t i = 0; i < s->n_holds && s->level >= LOCK_LEVEL_IDENTITY; i++) {
        const struct request *h = &s->holds[i];
        for (size_t j = 0; j < o->n_names; j++) {
            const struct entry *name = &o->highest[j];
            if (h->shown_token <= name->id && holds_name(s, h, name->path) &&
                !held_name_before(step->before, h->token, name->path))
                return violation("a hold got a name whose earlier holder had a higher token", h);
        }
    }
    return NULL;
}

static void record_tokens(struct oracle *o, const struct state *s)
{
    for (size_t i = 0; i < s->n_holds; i++) {
        const struct request *h = &s->holds[i];
        if (h->path[0] == '/')
            continue; /* A removed file has no name. */
        record_token(o, h->path, h->shown_token);
        for (size_t j = 0; j < s->n_files; j++) {
            if (holds_name(s, h, s->files[j].path))
                record_token(o, s->files[j].path, h->shown_token);
        }
    }
}

/* ---- Attributes ---- */

static size_t count_names(const struct state *s, uint64_t file_id)
{
    size_t n = 0;
    for (size_t i = 0; i < s->n_files; i++)
        n += s->files[i].id == file_id;
    return n;
}

static const char *check_ctimes(const struct step *step)
{
    const struct state *s = step->after;
    const struct lock_result *result = &step->effects->result;
    enum lock_op op = step->command->op;
    for (size_t i = 0; i < s->n_files && step->before->level >= LOCK_LEVEL_PERMISSIONS; i++) {
        const struct entry *f = &s->files[i];
        size_t before = count_names(step->before, f->id), after = count_names(s, f->id);
        bool has_changed = after < before || (op == LOCK_OP_LINK && after > before) ||
                           (op == LOCK_OP_RENAME && result->file_id == f->id);
        if (has_changed && f->changed_ns != result->stamp_ns)
            return "a link, unlink or rename has not updated the file's ctime";
    }
    return NULL;
}

/* The clients send a mode with each SETATTR. */
static const char *check_changed_directory(const struct step *step)
{
    const struct state *s = step->after;
    for (size_t i = 0; i < step->effects->n && s->level >= LOCK_LEVEL_PERMISSIONS; i++) {
        const struct lock_effect *e = &step->effects->list[i];
        for (size_t j = 0; j < s->n_directories && e->type == LOCK_EFFECT_SETATTR; j++) {
            const struct entry *d = &s->directories[j];
            if (bytes_equal(bytes_str(d->path), e->path) && d->is_implicit != d->is_abandoned)
                return "chmod must keep a directory, unless its mkdir lease has ended";
        }
    }
    return NULL;
}

const char *oracle_check(struct oracle *o, const struct step *step)
{
    const struct state *s = step->after;
    const char *why = check_exclusion(step);
    why = why != NULL ? why : check_bound(s, s->holds, s->n_holds);
    why = why != NULL ? why : check_bound(s, s->waiters, s->n_waiters);
    why = why != NULL ? why : check_release(step);
    why = why != NULL ? why : check_refusal(step);
    why = why != NULL ? why : check_waiters(step);
    why = why != NULL ? why : check_tokens(o, step);
    why = why != NULL ? why : check_ctimes(step);
    why = why != NULL ? why : check_changed_directory(step);
    record_tokens(o, s);
    return why;
}
