#include "tests/model/replicas.h"

#include "raftstore/lock/restore.h"

#define IMPORT_EVERY 7

static int import_row(void *arg, const struct lock_row *row)
{
    return lock_import_row(arg, row);
}

static bool same_digest(const struct lock_table *a, const struct lock_table *b)
{
    struct lock_digest x = lock_digest(a), y = lock_digest(b);
    return x.lo == y.lo && x.hi == y.hi;
}

static bool same_result(const struct lock_result *a, const struct lock_result *b)
{
    return a->code == b->code && a->token == b->token && a->file_id == b->file_id &&
           (a->code != LOCK_OK || a->path_index == b->path_index) &&
           a->exceeded.limit == b->exceeded.limit;
}

static bool same_effects(const struct lock_effects *a, const struct lock_effects *b)
{
    bool same = same_result(&a->result, &b->result) && a->n == b->n;
    for (size_t i = 0; i < a->n && same; i++) {
        const struct lock_effect *x = &a->list[i], *y = &b->list[i];
        same = x->type == y->type && x->code == y->code && x->session_id == y->session_id &&
               x->token == y->token && x->fencing_token == y->fencing_token &&
               x->file_id == y->file_id && bytes_equal(x->path, y->path) &&
               bytes_equal(x->path2, y->path2);
    }
    return same;
}

const char *replicas_step(struct replicas *r,
                          uint64_t index,
                          const struct lock_command *command,
                          struct lock_effects *ret_effects)
{
    struct lock_effects got;
    lock_step(r->plain, index, command, ret_effects);
    const char *why = lock_check(r->plain);
    if (why != NULL)
        return why;
    lock_step(r->imported, index, command, &got);
    if (!same_effects(ret_effects, &got) || !same_digest(r->plain, r->imported))
        return "the imported table differs";
    lock_step(r->muted, index, command, &got);
    if (got.n != 0 || !same_result(&ret_effects->result, &got.result))
        return "the muted table responds differently";
    if (index % IMPORT_EVERY != 0)
        return NULL;
    lock_table_mute(r->muted, false);
    if (!same_digest(r->plain, r->muted))
        return "the muted table has a different digest";
    lock_table_mute(r->muted, true);
    lock_table_free(r->imported);
    r->imported = lock_table_new();
    if (lock_export(r->plain, import_row, r->imported) != 0 || lock_import_finish(r->imported) != 0)
        return "the exported table cannot be imported";
    return NULL;
}

void replicas_init(struct replicas *r)
{
    *r = (struct replicas){lock_table_new(), lock_table_new(), lock_table_new()};
    lock_table_mute(r->muted, true);
}

void replicas_deinit(struct replicas *r)
{
    lock_table_free(r->plain);
    lock_table_free(r->imported);
    lock_table_free(r->muted);
}
