/* Serves clients' queries of the history.
 *
 * The history's thread searches the file and applies the modes that each record has stored.  This
 * file adds what needs the lock table or the client's connection: the present holds, the present
 * modes, and the policy.
 *
 * Queries are served one at a time, and the present holds are copied over several turns.  The work
 * of a turn and the memory of the copies therefore do not grow with the number of readers. */
#include "raftstore/node/node_internal.h"

#include "raftstore/base/credentials.h"
#include "raftstore/history/history.h"

#include <unistd.h>

#define PRESENT_MAX 20000u /* Most names and holds that one query visits on the event loop. */
#define TURN_STEPS  1024u  /* Most names that a turn visits, and most holds that it copies. */
/* A page ends early once its permission checks have cost this much, about 5 ms (check_steps()). */
#define CHECK_STEPS_MAX 4000000u

struct present_walk {
    const struct lock_table *table;
    struct node_history_queries *queries;
    unsigned n_names; /* In this turn. */
};

static bool may_continue(struct node_history_queries *qs)
{
    qs->task->is_truncated = ++qs->n_visited > PRESENT_MAX;
    return !qs->task->is_truncated;
}

static bool visit_hold(void *arg, const struct lock_hold_view *h)
{
    struct node_history_queries *qs = arg;
    buf_add(&qs->tokens, &h->token, sizeof h->token);
    return may_continue(qs);
}

static bool visit_lock(void *arg, const struct lock_node_view *lock)
{
    struct present_walk *w = arg;
    lock_node_holds(w->table, lock, visit_hold, w->queries);
    if (!may_continue(w->queries))
        return false;
    w->queries->is_walking = ++w->n_names == TURN_STEPS;
    if (w->queries->is_walking)
        buf_add(&w->queries->last_path, lock->path.data, lock->path.size);
    return !w->queries->is_walking;
}

/* Collect the tokens of the next names at and below the queried path. */
static void walk_present_holds(const struct lock_table *table, struct node_history_queries *qs)
{
    struct present_walk w = {table, qs, 0};
    struct bytes path = pack_bytes(qs->task->query.path);
    struct lock_node_view top = lock_lookup(table, path);
    struct buf prefix = BUF_INIT, after = qs->last_path;
    qs->last_path = BUF_INIT;
    qs->is_walking = false;
    buf_add(&prefix, path.data, path.size);
    buf_add(&prefix, "/", path.size > 0);
    if ((after.size > 0 || visit_lock(&w, &top)) && top.type == LOCK_NODE_DIRECTORY)
        lock_list_prefix(table, bytes_of(prefix.data, prefix.size),
                         bytes_of(after.data, after.size), visit_lock, NULL, &w);
    buf_deinit(&prefix);
    buf_deinit(&after);
}

/* Copy the next holds that the walk has found.  One that has ended since has a record instead.
 * Return: true if all are copied. */
static bool copy_present_holds(const struct lock_table *table, struct node_history_queries *qs)
{
    const uint64_t *tokens = (const void *)qs->tokens.data;
    size_t n_tokens = qs->tokens.size / sizeof *tokens;
    for (unsigned i = 0; i < TURN_STEPS && qs->n_copied < n_tokens; i++) {
        struct lock_record_room room;
        struct lock_record r;
        if (lock_describe(table, tokens[qs->n_copied++], &room, &r))
            history_append(&qs->task->records, 0, &r);
    }
    return qs->n_copied == n_tokens;
}

static void finish(struct node *n, uint64_t request_id, Hf__History *page)
{
    n->history.page = page;
    listener_read_done(n->listener, request_id, REPLICA_OK);
    n->history.page = NULL;
}

static void fail(struct node *n, uint64_t request_id, const char *why)
{
    Hf__History page = HF__HISTORY__INIT;
    page.error = xasprintf("node %llu %s", (unsigned long long)n->config.id, why);
    page.is_off = n->history.history == NULL;
    finish(n, request_id, &page);
    free(page.error);
}

/* Remove a query from the queue.  Return: its request id. */
static uint64_t dequeue(struct node_history_queries *qs, unsigned i)
{
    uint64_t request_id = qs->request_ids[i];
    qs->n--;
    memmove(&qs->request_ids[i], &qs->request_ids[i + 1], (qs->n - i) * sizeof request_id);
    if (i == 0) {
        if (!qs->is_submitted)
            history_task_free(qs->task);
        qs->task = NULL;
        qs->is_submitted = false;
        buf_deinit(&qs->last_path);
        buf_deinit(&qs->tokens);
        qs->n_copied = qs->n_visited = 0;
    }
    return request_id;
}

static void on_searched(void *arg, struct history_task *task)
{
    struct node *n = arg;
    uint64_t request_id = dequeue(&n->history.queries, 0);
    if (!node_is_alive(n))
        return;
    if (task->status.is_failing)
        fail(n, request_id, "cannot read its history; retry, and see the node's log");
    else if (task->is_interrupted)
        fail(n, request_id,
             "stopped searching its history to store new records; retry, or narrow the query");
    else
        finish(n, request_id, task->page);
}

static void drop_abandoned_queries(struct node *n)
{
    struct node_history_queries *qs = &n->history.queries;
    for (unsigned i = qs->n; i-- > 0;) {
        if (listener_request_query(n->listener, qs->request_ids[i]) != NULL)
            continue;
        if (i == 0 && qs->is_submitted)
            qs->task->is_canceled = true;
        else
            finish(n, dequeue(qs, i), NULL);
    }
}

static void start_query(struct node *n, const Hf__Query *q)
{
    struct node_history_queries *qs = &n->history.queries;
    qs->task = history_task_new(HISTORY_SEARCH, q);
    qs->task->done = on_searched;
    qs->task->arg = n;
    qs->is_walking = !q->summary;
    if (n->policy != NULL) /* The policy may hide most of a page. */
        qs->task->query.limit = 0;
    /* Later grants are omitted, because a hold may end after it was copied, and would then appear to
     * overlap its successor. */
    if (!q->summary && q->token == 0)
        qs->task->query.token = lock_counts(replica_table(n->replica)).last_token + 1;
}

void node_history_serve(struct node *n)
{
    struct node_history_queries *qs = &n->history.queries;
    if (qs->n == 0 || !node_is_alive(n))
        return;
    drop_abandoned_queries(n);
    if (qs->n == 0 || qs->is_submitted)
        return;
    if (qs->task == NULL)
        start_query(n, listener_request_query(n->listener, qs->request_ids[0]));
    if (qs->is_walking)
        walk_present_holds(replica_table(n->replica), qs);
    qs->is_submitted = copy_present_holds(replica_table(n->replica), qs) && !qs->is_walking;
    if (qs->is_submitted)
        history_submit(n->history.history, node_cluster_now_ns(n), qs->task);
    else
        node_wake(n);
}

void node_history_stop(struct node *n)
{
    struct node_history_queries *qs = &n->history.queries;
    if (qs->is_submitted)
        qs->task->is_canceled = true;
    if (qs->n > 0)
        (void)dequeue(qs, 0);
    history_stop(n->history.history);
}

bool node_history_read(struct node *n, uint64_t request_id)
{
    const Hf__Query *q = listener_request_query(n->listener, request_id);
    struct node_history_queries *qs = &n->history.queries;
    if (q == NULL || q->what != HF__QUERY__WHAT__HISTORY)
        return false;
    if (n->history.history == NULL) {
        fail(n, request_id, "keeps no history; set history-age and history-mib above 0");
    } else if (qs->n == NODE_HISTORY_QUERIES_MAX) {
        fail(n, request_id, "is busy with other queries of its history; retry, or check its disk");
    } else {
        qs->request_ids[qs->n++] = request_id;
        node_wake(n);
    }
    return true;
}

/* Check the directories and the file that are at `path` now, so that chmod(1) also hides the past.
 * @listed_size: directories with a path of at least this size must be readable. */
static bool present_modes_allow(const struct lock_table *table,
                                struct bytes path,
                                struct bytes credentials,
                                size_t listed_size)
{
    for (size_t size = 0; size <= path.size && credentials.size > 0; size++) {
        if (size > 0 && size < path.size && ((const char *)path.data)[size] != '/')
            continue;
        struct lock_node_view v = lock_lookup(table, bytes_of(path.data, size));
        if (size == path.size && v.file.id != 0)
            return credentials_have_bits(credentials, v.file.uid, v.file.gid, v.file.perm, R_OK);
        if (size < path.size && v.type == LOCK_NODE_DIRECTORY &&
            !credentials_have_bits(credentials, v.uid, v.gid, v.perm,
                                   size < listed_size ? X_OK : R_OK | X_OK))
            return false;
    }
    return true;
}

static bool may_read(const struct lock_table *table,
                     const struct access *access,
                     const Hf__Query *q,
                     struct bytes path)
{
    bool is_group = path.size > 0 && ((const char *)path.data)[path.size - 1] == '/';
    return access_reads(access, bytes_of(path.data, path.size - is_group)) &&
           present_modes_allow(table, path, pack_bytes(q->credentials), q->path.len);
}

static bool is_public(const struct lock_table *table, const Hf__HoldRecord *m)
{
    struct bytes other_user = bytes_str("\xff\xff\xff\xff"), path = pack_bytes(m->path);
    return history_modes_allow(pack_bytes(m->modes), other_user, path) &&
           present_modes_allow(table, path, other_user, path.size);
}

/* Each component of a path needs a lookup, and a search of the user's groups. */
static size_t check_steps(const Hf__Query *q, struct bytes path)
{
    size_t depth = 1;
    if (q->credentials.len == 0 && !q->public_only)
        return 0;
    for (size_t i = 0; i < path.size; i++)
        depth += ((const char *)path.data)[i] == '/';
    return depth * (path.size + q->credentials.len);
}

static void filter_page(const struct lock_table *table,
                        const struct access *access,
                        const Hf__Query *q,
                        Hf__History *page)
{
    size_t n_records = 0, n_totals = 0, n_steps = 0;
    for (size_t i = 0; i < page->n_records; i++) {
        Hf__HoldRecord *m = page->records[i];
        struct lock_record_room room;
        struct lock_record present;
        if (n_steps > CHECK_STEPS_MAX) {
            page->cursor = page->records[i - 1]->token;
            break;
        }
        n_steps += check_steps(q, pack_bytes(m->path));
        /* The hold may only have been beyond PRESENT_MAX. */
        if (m->ending == LOCK_ENDING_UNKNOWN && lock_describe(table, m->token, &room, &present)) {
            m->ending = LOCK_ENDING_NONE;
            m->end_ns = page->now_ns;
        }
        if (m->end_ns < q->since_ns || !may_read(table, access, q, pack_bytes(m->path)))
            continue;
        if (q->limit != 0 && n_records == q->limit) {
            page->cursor = page->records[n_records - 1]->token;
            break;
        }
        if (q->public_only && !is_public(table, m))
            m->note.len = 0;
        m->modes.len = 0;
        page->records[n_records++] = m;
    }
    for (size_t i = 0; i < page->n_totals; i++) {
        if (n_steps > CHECK_STEPS_MAX) {
            page->cursor = q->token + i;
            break;
        }
        n_steps += check_steps(q, pack_bytes(page->totals[i]->path));
        if (may_read(table, access, q, pack_bytes(page->totals[i]->path)))
            page->totals[n_totals++] = page->totals[i];
    }
    page->n_records = n_records;
    page->n_totals = n_totals;
}

void node_history_respond(struct node *n,
                          const struct access *access,
                          uint64_t frame_id,
                          const Hf__Query *q,
                          struct buf *out)
{
    Hf__NodeFrame frame = HF__NODE_FRAME__INIT;
    Hf__QueryReply reply = HF__QUERY_REPLY__INIT;
    filter_page(replica_table(n->replica), access, q, n->history.page);
    reply.index = replica_view(n->replica).applied_index;
    reply.stamp_ns = node_cluster_now_ns(n);
    reply.history = n->history.page;
    frame.id = frame_id;
    frame.body_case = HF__NODE_FRAME__BODY_QUERY;
    frame.query = &reply;
    pack_add_frame(out, &frame.base);
}
