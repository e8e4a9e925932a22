/* Serves clients' queries of the history.
 *
 * The history's thread searches the file and applies the modes that each record has stored.  This
 * file adds what needs the lock table or the client's connection: the present holds, the present
 * modes, and the policy. */
#include "raftstore/node/node_internal.h"

#include "raftstore/base/credentials.h"
#include "raftstore/history/history.h"

#include <unistd.h>

/* Most names and holds that one query visits on the event loop. */
#define PRESENT_MAX 20000u

struct present_holds {
    const struct lock_table *table;
    struct history_task *task;
    unsigned n_visited;
};

static bool may_continue(struct present_holds *p)
{
    p->task->is_truncated = ++p->n_visited > PRESENT_MAX;
    return !p->task->is_truncated;
}

static bool add_hold(void *arg, const struct lock_hold_view *h)
{
    struct present_holds *p = arg;
    struct lock_record_room room;
    struct lock_record r;
    if (lock_describe(p->table, h->token, &room, &r))
        history_append(&p->task->records, 0, &r);
    return may_continue(p);
}

static bool add_lock(void *arg, const struct lock_node_view *lock)
{
    struct present_holds *p = arg;
    lock_node_holds(p->table, lock, add_hold, p);
    return may_continue(p);
}

static void add_present_holds(const struct lock_table *table, struct history_task *task)
{
    struct present_holds p = {table, task, 0};
    struct bytes path = pack_bytes(task->query.path);
    struct lock_node_view top = lock_lookup(table, path);
    struct buf prefix = BUF_INIT;
    if (!add_lock(&p, &top) || top.type != LOCK_NODE_DIRECTORY)
        return;
    buf_add(&prefix, path.data, path.size);
    buf_add(&prefix, "/", 1);
    lock_list_prefix(table, bytes_of(prefix.data, path.size > 0 ? prefix.size : 0), bytes_str(""),
                     add_lock, NULL, &p);
    buf_deinit(&prefix);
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

static void on_searched(void *arg, struct history_task *task)
{
    struct node *n = arg;
    if (!node_is_alive(n))
        return;
    if (task->status.is_failing)
        fail(n, task->id, "cannot read its history; retry, and see the node's log");
    else
        finish(n, task->id, task->page);
}

bool node_history_read(struct node *n, uint64_t request_id)
{
    const Hf__Query *q = listener_request_query(n->listener, request_id);
    struct history *h = n->history.history;
    if (q == NULL || q->what != HF__QUERY__WHAT__HISTORY)
        return false;
    if (h == NULL) {
        fail(n, request_id, "keeps no history; set history-age and history-mib above 0");
    } else if (history_is_busy(h)) {
        fail(n, request_id, "is busy with other queries of its history; retry, or check its disk");
    } else {
        struct history_task *task = history_task_new(HISTORY_SEARCH, q);
        task->done = on_searched;
        task->arg = n;
        task->id = request_id;
        if (n->policy != NULL) /* The policy may hide most of a page. */
            task->query.limit = 0;
        if (!q->summary)
            add_present_holds(replica_table(n->replica), task);
        history_submit(h, node_cluster_now_ns(n), task);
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

static void filter_page(const struct lock_table *table,
                        const struct access *access,
                        const Hf__Query *q,
                        Hf__History *page)
{
    size_t n_records = 0, n_totals = 0;
    for (size_t i = 0; i < page->n_records; i++) {
        Hf__HoldRecord *m = page->records[i];
        struct lock_record_room room;
        struct lock_record present;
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
