/* Estimates the work of a command before it is applied (lock_estimate_work()). */
#include "raftstore/lock/view.h"

#include "raftstore/lock/layer_api.h"

#define BYTES_PER_UNIT  32u  /* Of paths and other text that a command examines or copies. */
#define VISITS_PER_UNIT 4u   /* Of holds or waiters that a search only reads. */
#define TREE_WORK       128u /* Of a search for conflicts below a tree lock. */

static uint64_t session_work(const struct lock_table *t, uint64_t session_id)
{
    const struct session *s = session_find(t, session_id);
    return s != NULL ? s->n_holds + s->n_waiters : 0;
}

/* Each component may be a directory that is created or removed. */
static uint64_t path_work(struct bytes path)
{
    uint64_t work = path.size / BYTES_PER_UNIT;
    if (lock_name_is_tree(path))
        work += TREE_WORK;
    for (size_t i = 0; i < path.size; i++)
        work += ((const char *)path.data)[i] == '/';
    return work;
}

static bool count_hold(void *arg, struct hold *h)
{
    uint64_t *work = arg;
    (void)h;
    return ++*work < LOCK_WORK_MAX;
}

/* Count the holds that a release ends, and the waiters that it may grant together. */
static uint64_t release_work(const struct path_node *n, const struct lock_command *c)
{
    const struct link *first = TAILQ_FIRST(&n->contention->queue);
    bool grants_many = first != NULL && !first->waiter->exclusive;
    uint64_t work = grants_many ? n->contention->n_links : 0;
    if (c->start <= c->end)
        (void)own_visit(n, c->owner, c->start, c->end, count_hold, &work);
    return work;
}

/* Return the work that depends on the state of the command's first path. */
static uint64_t target_work(const struct lock_table *t, const struct lock_command *c)
{
    bool releases = c->op == LOCK_OP_RELEASE || c->op == LOCK_OP_BREAK ||
                    c->op == LOCK_OP_CONVERT || c->op == LOCK_OP_CONFIRM_STOP;
    bool searches = c->wait_ms != 0 && c->agent != 0;
    if (c->n_paths == 0 || !(releases || searches || c->op == LOCK_OP_RENAME))
        return 0;
    struct path_node *n = lock_path_valid(c->paths[0]) ? node_find(t, c->paths[0]) : NULL;
    /* An earlier command that is not applied yet may put a directory at a missing source. */
    if (c->op == LOCK_OP_RENAME)
        return n == NULL || n->is_directory ? 2 * LOCK_MOVED_MAX : 0;
    n = node_lock(n);
    if (n == NULL || n->contention == NULL)
        return 0;
    return releases ? release_work(n, c) : n->contention->n_holds / VISITS_PER_UNIT;
}

/* The queue is searched again for waiters that the canceled one has blocked. */
static uint64_t cancel_work(const struct lock_table *t, const struct lock_command *c)
{
    const struct session *s = session_find(t, c->session_id);
    const struct waiter *w = s != NULL ? waiter_find(s, c->cancel_seq) : NULL;
    uint64_t work = 0;
    for (unsigned i = 0; w != NULL && i < w->n_paths; i++)
        work += w->links[i].node->contention->n_links / VISITS_PER_UNIT;
    return work;
}

unsigned lock_estimate_work(const struct lock_table *t, const struct lock_command *c)
{
    uint64_t work = 1 + c->n_paths * c->n_paths / 4 + c->absent_owners.size / BYTES_PER_UNIT;
    for (unsigned i = 0; i < c->n_paths; i++)
        work += path_work(c->paths[i]);
    if (c->op == LOCK_OP_SESSION_CLOSE)
        work += session_work(t, c->session_id);
    else if (c->op == LOCK_OP_BREAK && c->target_session != 0)
        work += session_work(t, c->target_session);
    else if (c->op == LOCK_OP_CANCEL)
        work += cancel_work(t, c);
    else
        work += target_work(t, c);
    return work < LOCK_WORK_MAX ? (unsigned)work : LOCK_WORK_MAX;
}
