/* Queries the cluster for the owners and modes that the proxy needs to authorize a client's
 * request. The queries run concurrently, under the mount's own identity. */
#include "fs/calls/proxy/proxy_internal.h"

#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

#define QUERY_TIMEOUT_MS 5000u
/* Queries in flight for one request.  A request can need a thousand, which must not all be sent or
 * completed in one turn of the event loop. */
#define IN_FLIGHT_MAX 32u

struct proxy_check {
    struct proxy_connection *link;
    unsigned n_in_flight; /* Queries in flight. */
    size_t n_sent;
    bool has_failed; /* A lookup has failed, so the remaining ones are not sent. */
    struct proxy_facts facts;
    struct proxy_pending_lookup *pending; /* One for each entry of `facts`. */
};

struct proxy_pending_lookup {
    struct proxy_check *check;
    struct proxy_fact *fact;
    struct buf owner; /* PROXY_LOOKUP_OWNER: the lock owner string to look for. */
    uint64_t token;   /* PROXY_LOOKUP_HOLD only. */
};

const struct proxy_facts *proxy_check_facts(const struct proxy_check *k)
{
    return k->n_in_flight == 0 ? &k->facts : NULL;
}

void proxy_check_end(struct proxy_connection *l)
{
    struct proxy_check *k = l->check;
    if (k == NULL)
        return;
    l->check = NULL;
    for (size_t i = 0; i < k->facts.n; i++) {
        free(k->facts.list[i].path);
        buf_deinit(&k->pending[i].owner);
    }
    free(k->facts.list);
    free(k->pending);
    free(k);
}

static int send_query(struct proxy_pending_lookup *a);

static void send_queries(struct proxy_check *k)
{
    while (k->n_sent < k->facts.n && k->n_in_flight < IN_FLIGHT_MAX && !k->has_failed &&
           !k->link->closed) {
        struct proxy_pending_lookup *a = &k->pending[k->n_sent++];
        a->fact->status = send_query(a);
        k->has_failed = a->fact->status != 0;
        k->n_in_flight += a->fact->status == 0;
    }
}

static void lookup_done(struct proxy_check *k, int status)
{
    struct proxy_connection *l = k->link;
    k->has_failed |= status != 0;
    k->n_in_flight--;
    send_queries(k);
    if (k->n_in_flight > 0)
        return;
    proxy_requests_run(l);
    proxy_connection_pace(l);
    proxy_connection_unref(l);
}

static void learn_place(struct proxy_fact *f, const Hf__Node *node)
{
    f->type = node->type;
    f->uid = node->uid;
    f->gid = node->gid;
    f->perm = node->perm;
    f->is_implicit = node->implicit;
    if (node->type == LOCK_NODE_DIRECTORY)
        return;
    f->exists = node->file != NULL || node->n_holds > 0;
    f->ends_with_holds =
        node->file == NULL || (node->file->hold_token != 0 && node->file->n_links < 2);
    if (node->file != NULL) {
        f->uid = node->file->uid;
        f->gid = node->file->gid;
        f->perm = node->file->perm;
    } else if (node->n_holds > 0) {
        f->uid = node->holds[0]->uid;
        f->gid = node->holds[0]->gid;
        f->perm = node->holds[0]->perm;
    }
    uint32_t kind = node->n_holds > 0 ? node->holds[0]->kind : LOCK_KIND_API;
    if (kind == LOCK_KIND_DIRECTORY || kind == LOCK_KIND_MKDIR)
        /* A lock created with mkdir(2) counts as an empty directory. */
        f->type = LOCK_NODE_DIRECTORY;
}

static void learn_uid(struct proxy_fact *f, const struct access_user *u, uint32_t uid)
{
    f->is_own = (f->is_own || !f->has_match) && uid == u->uid;
    f->has_match = true;
}

/* Record whether the lock has holders or waiters under the queried owner string, and whether they
 * all belong to the requesting user. */
static void learn_owners(struct proxy_pending_lookup *a, const Hf__Node *node)
{
    const struct access_user *u = &a->check->link->user;
    for (size_t i = 0; i < node->n_holds; i++)
        learn_uid(a->fact, u, node->holds[i]->uid);
    for (size_t i = 0; i < node->n_waiters; i++)
        if (bytes_equal(pack_bytes(node->waiters[i]->owner), buf_bytes(&a->owner)))
            learn_uid(a->fact, u, node->waiters[i]->uid);
    if (node->waiters_total > node->n_waiters)
        a->fact->status = -EOVERFLOW; /* The list of waiters is truncated. */
}

static void on_response(void *arg, const struct client_reply *reply)
{
    struct proxy_pending_lookup *a = arg;
    const Hf__QueryReply *q = reply->query;
    struct proxy_fact *f = a->fact;
    f->status = reply->status;
    if (reply->status == 0 && f->question == PROXY_LOOKUP_HOLD) {
        /* The token may be the ID of a stored file, which has no holder. */
        if (q->n_nodes > 0 && q->nodes[0]->n_holds > 0)
            learn_uid(f, &a->check->link->user, q->nodes[0]->holds[0]->uid);
    } else if (reply->status == 0 && q->n_nodes == 0) {
        f->status = -EIO;
    } else if (reply->status == 0 && f->question == PROXY_LOOKUP_PATH) {
        learn_place(f, q->nodes[0]);
    } else if (reply->status == 0) {
        learn_owners(a, q->nodes[0]);
    }
    lookup_done(a->check, f->status);
}

static int send_query(struct proxy_pending_lookup *a)
{
    enum proxy_lookup_type question = a->fact->question;
    Hf__Query query = HF__QUERY__INIT;
    query.what = question == PROXY_LOOKUP_HOLD ? HF__QUERY__WHAT__TOKEN : HF__QUERY__WHAT__SHOW;
    query.path = pack_binary(bytes_str(a->fact->path));
    query.token = a->token;
    query.brief = question == PROXY_LOOKUP_PATH;
    query.own = question == PROXY_LOOKUP_OWNER;
    query.owner = pack_binary(buf_bytes(&a->owner));
    return client_query(a->check->link->proxy->fs->client, &query, QUERY_TIMEOUT_MS, false,
                        on_response, a);
}

void proxy_check_begin(struct proxy_connection *l, const struct proxy_lookups *lookups)
{
    struct proxy_check *k = xcalloc(1, sizeof *k);
    l->check = k;
    k->link = l;
    k->facts.n = lookups->n;
    k->facts.list = xcalloc(lookups->n, sizeof *k->facts.list);
    k->pending = xcalloc(lookups->n, sizeof *k->pending);
    for (size_t i = 0; i < lookups->n; i++) {
        const struct proxy_lookup *q = &lookups->list[i];
        struct proxy_fact *f = &k->facts.list[i];
        k->pending[i] = (struct proxy_pending_lookup){.check = k, .fact = f, .token = q->token};
        buf_add(&k->pending[i].owner, q->owner.data, q->owner.size);
        f->question = q->question;
        f->path = pack_text(pack_binary(q->path));
        f->status = -ECANCELED; /* Until the query is sent. */
    }
    send_queries(k);
    l->n_refs += k->n_in_flight > 0;
}
