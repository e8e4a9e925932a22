/* Ranks the names of a summary in bounded memory: by time waited, then by holds, then by path. */
#include "raftstore/history/internal.h"

#include <stdlib.h>

static int rank_order(const void *first, const void *second)
{
    const struct name_totals *a = first, *b = second;
    if (a->waited_us != b->waited_us)
        return a->waited_us > b->waited_us ? -1 : 1;
    if (a->holds != b->holds)
        return a->holds > b->holds ? -1 : 1;
    return bytes_compare(a->path, b->path);
}

static void free_path(const struct name_totals *t)
{
    free((void *)(uintptr_t)t->path.data);
}

static void truncate_names(struct ranking *r, size_t n)
{
    while (r->n > n)
        free_path(&r->names[--r->n]);
}

void ranking_sort(struct ranking *r)
{
    if (r->n > 0)
        qsort(r->names, r->n, sizeof *r->names, rank_order);
    r->is_full |= r->n > r->n_max;
    truncate_names(r, r->n_max);
}

void ranking_add(struct ranking *r, const struct name_totals *t)
{
    if ((r->has_after && rank_order(t, &r->after) <= 0) ||
        (r->is_full && rank_order(t, &r->names[r->n_max - 1]) > 0))
        return;
    if (r->names == NULL)
        r->names = xcalloc(2 * r->n_max, sizeof *r->names);
    r->names[r->n] = *t;
    r->names[r->n++].path.data = xmemdup(t->path.data, t->path.size);
    if (r->n == 2 * r->n_max)
        ranking_sort(r);
}

void ranking_continue(struct ranking *r)
{
    free_path(&r->after);
    r->after = r->names[--r->n];
    r->has_after = true;
    r->is_full = false;
    truncate_names(r, 0);
}

void ranking_deinit(struct ranking *r)
{
    truncate_names(r, 0);
    free_path(&r->after);
    free(r->names);
}
