#include "tests/model/identity/lapsed.h"

#include "raftstore/base/buf.h"
#include "raftstore/lock/restore.h"
#include "raftstore/lock/view.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static int import_row(void *arg, const struct lock_row *row)
{
    return lock_import_row(arg, row);
}

static struct lock_table *copy_table(const struct lock_table *t)
{
    struct lock_table *copy = lock_table_new();
    if (lock_export(t, import_row, copy) != 0 || lock_import_finish(copy) != 0)
        abort();
    return copy;
}

static bool close_if_lapsed(void *table, const struct lock_session_view *s)
{
    struct lock_command c = {.op = LOCK_OP_SESSION_CLOSE, .session_id = s->session_id};
    struct lock_effects effects;
    if (s->lapsed)
        lock_step(table, 0, &c, &effects);
    return true;
}

struct listing {
    const struct lock_table *table;
    struct buf text;
};

static bool list_hold(void *text, const struct lock_hold_view *h)
{
    buf_printf(text, " #%" PRIu64, h->token);
    return true;
}

static bool list_node(void *arg, const struct lock_node_view *n)
{
    struct listing *l = arg;
    buf_printf(&l->text, "\n%.*s type=%d children=%zu holds=%zu waiters=%zu file=%" PRIu64,
               (int)n->path.size, (const char *)n->path.data, n->type, n->n_children, n->n_holds,
               n->n_waiters, n->file.id);
    lock_node_holds(l->table, n, list_hold, &l->text);
    (void)lock_list(l->table, n->path, bytes_str(""), list_node, l);
    return true;
}

static struct buf list_table(const struct lock_table *t)
{
    struct listing l = {t, BUF_INIT};
    struct lock_counts n = lock_counts(t);
    buf_printf(&l.text, "locks=%" PRIu64 " holds=%" PRIu64 " directories=%" PRIu64, n.locks,
               n.holds, n.directories);
    (void)lock_list(t, bytes_str(""), bytes_str(""), list_node, &l);
    lock_list_prefix(t, bytes_str(""), bytes_str(""), list_node, NULL, &l);
    return l.text;
}

static bool views_agree(const struct lock_table *lapsed, const struct lock_table *closed)
{
    struct buf a = list_table(lapsed), b = list_table(closed);
    bool agree = bytes_equal(buf_bytes(&a), buf_bytes(&b));
    if (!agree)
        printf("lapsed: %.*s\nclosed: %.*s\n", (int)a.size, a.data, (int)b.size, b.data);
    buf_deinit(&a);
    buf_deinit(&b);
    return agree;
}

static const char *compare(struct lock_table *lapsed,
                           struct lock_table *closed,
                           uint64_t index,
                           const struct lock_command *c)
{
    struct lock_session_view sender;
    struct lock_effects a, b;
    if (!views_agree(lapsed, closed))
        return "a lapsed hold is visible";
    if (!lock_find_session(closed, c->session_id, &sender))
        return NULL;
    lock_step(lapsed, index, c, &a);
    lock_step(closed, index, c, &b);
    if (a.result.exceeded.limit != 0)
        return NULL; /* Lapsed holds still use memory, so they count toward the quotas. */
    if (a.result.code != b.result.code) {
        printf("%s: lapsed: %s, closed: %s\n", lock_op_name(c->op), lock_code_name(a.result.code),
               lock_code_name(b.result.code));
        return "a lapsed hold changes the result";
    }
    return views_agree(lapsed, closed) ? NULL : "a lapsed hold changes what the command does";
}

const char *lapsed_check(const struct lock_table *t, uint64_t index, const struct lock_command *c)
{
    struct lock_effects effects;
    if (lock_level(t) < LOCK_LEVEL_LIVENESS || lock_counts(t).lapsed == 0)
        return NULL;
    struct lock_table *lapsed = copy_table(t);
    lock_step(lapsed, index, &(struct lock_command){.op = LOCK_OP_TICK, .stamp_ns = c->stamp_ns},
              &effects);
    struct lock_table *closed = copy_table(lapsed);
    lock_sessions(lapsed, 0, close_if_lapsed, closed);
    const char *why = compare(lapsed, closed, index, c);
    lock_table_free(lapsed);
    lock_table_free(closed);
    return why;
}
