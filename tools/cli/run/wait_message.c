/* Tells an interactive user of `holdfast run` which holder the run is waiting for.
 *
 * The holder may have the lock itself, a tree lock above it, or a lock inside the requested tree.
 */
#include "tools/cli/run/run.h"

#include "raftstore/base/lock_name.h"

#include <stdlib.h>

static void print_waiting(const struct run *r, unsigned i, struct bytes held, const Hf__Hold *h)
{
    struct bytes wanted = bytes_str(r->places[i].path);
    struct buf text = BUF_INIT;
    text_add(&text, bytes_str(r->words[i]));
    if (lock_covers(held, wanted)) {
        buf_printf(&text, ": all locks in ");
        text_add(&text, lock_name_tree(held));
        buf_printf(&text, " are held by ");
    } else if (lock_covers(wanted, held)) {
        buf_printf(&text, ": in that directory, ");
        text_add(&text, held);
        buf_printf(&text, " is held by ");
    } else {
        buf_printf(&text, ", held by ");
    }
    text_add(&text, pack_bytes(h->owner));
    if (h->note.len > 0) {
        buf_printf(&text, " (");
        text_add(&text, pack_bytes(h->note));
        buf_printf(&text, ")");
    }
    (void)cli_fail(0, "waiting for %.*s", (int)text.size, (const char *)text.data);
    buf_deinit(&text);
}

/* Print the first hold on `node` that blocks a requested lock.  Return: true if there is one. */
static bool print_holder(struct run *r, const Hf__Node *node)
{
    struct bytes held = pack_bytes(node->path);
    for (unsigned i = 0; i < r->n_words; i++) {
        struct bytes wanted = bytes_str(r->places[i].path);
        if (!bytes_equal(held, wanted) && !lock_covers(held, wanted) && !lock_covers(wanted, held))
            continue;
        for (size_t k = 0; k < node->n_holds; k++) {
            if (r->lock->shared && node->holds[k]->mode == LOCK_SHARED)
                continue;
            if (node->holds[k]->token != r->shown_token) /* One hold may block several locks. */
                print_waiting(r, i, held, node->holds[k]);
            r->shown_token = node->holds[k]->token;
            return true;
        }
    }
    return false;
}

static void on_holder(void *arg, const struct client_reply *reply)
{
    struct run *r = arg;
    const Hf__QueryReply *q = reply->status == 0 ? reply->query : NULL;
    if (!r->waits || q == NULL || q->n_nodes == 0)
        return;
    if (!print_holder(r, q->nodes[0]) && q->blocked_by != NULL)
        (void)print_holder(r, q->blocked_by);
}

void run_on_waiting(uv_timer_t *timer)
{
    struct run *r = timer->data;
    if (run_is_pool(r)) {
        char *names = run_names(r);
        if (r->lock->count > 1)
            (void)cli_fail(0, "waiting for any %u of %s", r->lock->count, names);
        else
            (void)cli_fail(0, "waiting for any one of %s", names);
        free(names);
        return;
    }
    for (unsigned i = 0; i < r->n_words; i++) {
        Hf__Query query = HF__QUERY__INIT;
        query.what = HF__QUERY__WHAT__SHOW;
        query.path = pack_binary(bytes_str(r->places[i].path));
        query.brief = true;
        /* Best effort: without a response, no message is printed. */
        (void)client_query(r->cli->client, &query, r->cli->timeout_ms, false, on_holder, r);
    }
}
