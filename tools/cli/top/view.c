#include "tools/cli/top/view.h"

#include <stdio.h>
#include <stdlib.h>

/* ---- Filtering and sorting ------------------------------------------------------------------- */

struct top_rank {
    uint64_t key;
    size_t rank;
    struct top_lock *lock;
};

void top_view_deinit(struct top_view *v)
{
    free(v->order);
}

static bool has_text(const struct top_parties *list, const char *text)
{
    const struct top_party *p;
    TAILQ_FOREACH(p, list, link) {
        if (strcasestr(p->owner, text) != NULL ||
            (p->holder != NULL && strcasestr(p->holder, text) != NULL) ||
            (p->note != NULL && strcasestr(p->note, text) != NULL))
            return true;
    }
    return false;
}

static bool is_wanted(const struct top_view *v, const struct top_lock *l)
{
    return v->search[0] == '\0' || strcasestr(l->path, v->search) != NULL ||
           has_text(&l->holds, v->search) || has_text(&l->waiters, v->search);
}

/* Return a lock's sort key.  Smaller keys are listed first. */
static uint64_t sort_key(enum top_sort sort, const struct top_lock *l)
{
    const struct top_party *first = TAILQ_FIRST(&l->holds);
    uint64_t n_waiters = l->n_waiters + l->more_waiters;
    switch (sort) {
    case TOP_BY_TAKEN:
        return ~((uint64_t)l->n_taken << 32 | n_waiters);
    case TOP_BY_WAITERS:
        return ~(n_waiters << 32 | l->n_taken);
    case TOP_BY_AGE:
        return first != NULL ? first->since_wall_ms : UINT64_MAX;
    case TOP_BY_LEFT:
        return first != NULL && first->ends_ms != 0 ? first->ends_ms : UINT64_MAX;
    default:
        return 0;
    }
}

static int compare(const void *a, const void *b)
{
    const struct top_rank *x = a, *y = b;
    if (x->key != y->key)
        return x->key < y->key ? -1 : 1;
    return (x->rank > y->rank) - (x->rank < y->rank);
}

void top_view_sort(struct top_view *v, const struct top_model *b)
{
    struct top_rank *ranks = xcalloc(b->n_by_name + 1, sizeof *ranks);
    size_t n = 0;
    for (size_t i = 0; i < b->n_by_name; i++)
        if (is_wanted(v, b->by_name[i]))
            ranks[n++] = (struct top_rank){sort_key(v->sort, b->by_name[i]), i, b->by_name[i]};
    if (v->sort != TOP_BY_NAME)
        qsort(ranks, n, sizeof *ranks, compare);
    v->order = xrealloc(v->order, (n + 1) * sizeof(struct top_lock *));
    for (size_t i = 0; i < n; i++)
        v->order[i] = ranks[i].lock;
    v->n = n;
    free(ranks);
}

/* ---- Keys ------------------------------------------------------------------------------------ */

static enum top_action search_key(struct top_view *v, const struct key *key)
{
    size_t n = strlen(v->search);
    switch (key->code) {
    case KEY_TEXT:
        if (n + strlen(key->text) < sizeof v->search)
            (void)snprintf(v->search + n, sizeof v->search - n, "%s", key->text);
        break;
    case KEY_BACKSPACE:
        while (n > 0 && (v->search[--n] & 0xc0) == 0x80) {
        }
        v->search[n] = '\0';
        break;
    case KEY_ESCAPE:
        v->searching = false;
        v->search[0] = '\0';
        break;
    case KEY_CLEAR:
        v->search[0] = '\0';
        break;
    case KEY_ENTER:
        v->searching = false;
        return TOP_DRAW;
    default:
        return TOP_NOTHING;
    }
    v->first = 0;
    return TOP_SORT;
}

static enum top_action sort_by(struct top_view *v, enum top_sort sort)
{
    v->sort = sort;
    v->first = 0;
    return TOP_SORT;
}

static enum top_action letter(struct top_view *v, char c)
{
    switch (c) {
    case 'q':
        return TOP_QUIT;
    case 'h':
    case '?':
        v->helping = true;
        return TOP_DRAW;
    case '/':
        v->searching = true;
        return TOP_DRAW;
    case 't':
        return sort_by(v, TOP_BY_TAKEN);
    case 'w':
        return sort_by(v, TOP_BY_WAITERS);
    case 'n':
        return sort_by(v, TOP_BY_NAME);
    case 'f':
        return sort_by(v, TOP_BY_AGE);
    case 'l':
        return sort_by(v, TOP_BY_LEFT);
    default:
        return TOP_NOTHING;
    }
}

static enum top_action move(struct top_view *v, enum key_code code)
{
    size_t page = v->n_seen > 1 ? v->n_seen - 1 : 1;
    switch (code) {
    case KEY_UP:
        v->first -= v->first > 0;
        break;
    case KEY_DOWN:
        v->first++;
        break;
    case KEY_PAGE_UP:
        v->first -= v->first < page ? v->first : page;
        break;
    case KEY_PAGE_DOWN:
        v->first += page;
        break;
    case KEY_HOME:
        v->first = 0;
        break;
    default:
        v->first = SIZE_MAX; /* Drawing clamps this to the last row. */
        break;
    }
    return TOP_DRAW;
}

enum top_action top_view_key(struct top_view *v, const struct key *key)
{
    if (key->code == KEY_REDRAW)
        return TOP_REDRAW;
    if (v->searching)
        return search_key(v, key);
    if (v->helping && key->code != KEY_OTHER) {
        v->helping = false;
        return TOP_DRAW;
    }
    switch (key->code) {
    case KEY_TEXT:
        if (strcmp(key->text, " ") == 0)
            return move(v, KEY_PAGE_DOWN);
        if (strcmp(key->text, "j") == 0 || strcmp(key->text, "k") == 0)
            return move(v, key->text[0] == 'j' ? KEY_DOWN : KEY_UP);
        return letter(v, key->text[0]);
    case KEY_ESCAPE:
        return search_key(v, key);
    case KEY_UP:
    case KEY_DOWN:
    case KEY_PAGE_UP:
    case KEY_PAGE_DOWN:
    case KEY_HOME:
    case KEY_END:
        return move(v, key->code);
    default:
        return TOP_NOTHING;
    }
}
