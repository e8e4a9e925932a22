/* Generates the files of `.holdfast/` that need a query to the cluster.
 *
 * `sessions` and the reports below `locks` need a quorum, like every read. `status` queries the
 * connected node, and `members` the leader. These two show the mount's local state instead if the
 * node is unreachable or does not respond within QUICK_MS.
 *
 * The numbers of locks in `status` and `metrics` include those in private directories.  The node
 * therefore decides whether an ordinary user gets them, as it does for the cluster's totals. */
#include "fs/report/control/control_internal.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/errno_table.h"
#include "fs/locks/file/caller_check.h"
#include "fs/locks/file/name_access.h"
#include "fs/locks/flock/lock_owner.h"
#include "fs/report/attr/lock_report.h"
#include "fs/report/cache/last_lookup.h"
#include "fs/state/fuse/fuse_request.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/base/credentials.h"
#include "raftstore/base/fields.h"
#include "raftstore/base/version.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define QUICK_MS  500u
#define PAGE_MAX  1024u /* Sessions per query. */
#define NODES_MAX 64u   /* Maximum number of locally known nodes to list. */

struct text_request {
    struct fuse_request request;
    struct control_handle *handle; /* Holds a reference. */
    size_t size;
    off_t off;
    bool is_open;               /* The request is OPEN, not READ. */
    enum job_obstacle obstacle; /* For `status`: why the reader would be refused a lock. */
    struct buf text;
    struct user_charge charge; /* Counts `text` while further pages of sessions are fetched. */
};

/* Reply with the generated text, or with a positive errno, and free the request. */
static void text_request_done(struct text_request *a, int error)
{
    struct control_handle *h = a->handle;
    fuse_req_t request = fuse_request_take(&a->request);
    user_charge_end(&a->charge);
    if (!a->is_open && error == 0 && !user_charge_fits(&h->charge, a->text.size))
        error = ENOMEM;
    if (a->is_open) {
        control_open_done(request, h, &a->text, error);
    } else if (request != NULL && error != 0) {
        (void)fs_reply_err(request, error);
    } else if (request != NULL) {
        struct buf old = h->text;
        h->text = a->text;
        a->text = old;
        h->has_text = true;
        user_charge_set(&h->charge, h->text.size);
        control_handle_changed(h);
        control_reply_text(request, &h->text, a->size, a->off);
    }
    control_handle_unref(h);
    buf_deinit(&a->text);
    free(a);
}

/* Send a query. Return: 0; a positive errno, in which case `cb` is not called. */
static int send_query(
    struct text_request *a, const Hf__Query *query, bool quick, bool on_leader, client_reply_cb cb)
{
    struct fs *fs = a->request.fs;
    uint64_t ms = fuse_request_timeout_ms(&a->request);
    if (fs->failed)
        return EIO;
    if (quick && ms > QUICK_MS)
        ms = QUICK_MS;
    return errno_of_status(client_query(fs->client, query, ms, on_leader, cb, a));
}

/* ---- status ----------------------------------------------------------------------------- */

static void line_text(struct buf *out, const char *key, const char *value)
{
    field_text(out, key, value);
    field_end(out);
}

static void line_u64(struct buf *out, const char *key, uint64_t value)
{
    field_u64(out, key, value);
    field_end(out);
}

static void add_connection(const struct control *c,
                           const struct client_info *info,
                           const Hf__Status *status,
                           struct buf *out)
{
    line_text(out, "connected", info->connected ? "yes" : "no");
    line_u64(out, "node", info->node_id);
    line_text(out, "address", info->address);
    if (info->unreachable[0] != '\0')
        line_text(out, "forwarded_to", info->unreachable);
    if (!info->connected)
        line_text(out, "error", info->error);
    line_text(out, "node_answers", status != NULL ? "yes" : "no");
    line_u64(out, "leader", status != NULL ? status->leader_id : info->leader_id);
    line_u64(out, "term", c->term);
    line_u64(out, "index", c->index);
}

static void add_session(const struct client_info *info, struct buf *out)
{
    uint64_t now = clock_boot_ns(clock_system());
    uint64_t heard = info->session_acked_boot_ns;
    line_u64(out, "session", info->session_id);
    line_text(out, "session_state", control_session_states[control_session_state(info)]);
    line_u64(out, "session_ttl_ms", info->session_ttl_ms);
    line_u64(out, "session_grace_ms", info->session_grace_ms);
    line_u64(out, "session_remaining_ms",
             control_left_ns(info->session_deadline_boot_ns) / NS_PER_MS);
    if (info->session_id != 0)
        line_u64(out, "session_kept_ms_ago", now > heard ? (now - heard) / NS_PER_MS : 0);
    line_text(out, "jeopardy", info->jeopardy ? "yes" : "no");
}

static void
add_job_options(const struct options *o, const struct client_info *info, struct buf *out)
{
    bool is_pending = info->session_id != 0 && stop_plan_spares(o, info->session_grace_ms, 0);
    line_text(out, "protect", o->is_unprotected ? "no" : is_pending ? "pending" : "yes");
    line_text(out, "lost",
              o->lost_signal != 0 && !is_pending ? sigabbrev_np(o->lost_signal) : "none");
    line_text(out, "lost_scope", o->lost_only_renewed ? "renewed" : "all");
    line_u64(out, "configured_session_ttl_ms", info->next_session_ttl_ms);
    line_u64(out, "configured_grace_ms", o->grace_ms);
}

static void add_totals(struct fs *fs, struct buf *out)
{
    struct control_counts n = control_count(fs);
    line_u64(out, "holds", n.leases + n.locks[LOCK_OWNER_FLOCK] + n.locks[LOCK_OWNER_FCNTL]);
    line_u64(out, "leases", n.leases);
    line_u64(out, "flock", n.locks[LOCK_OWNER_FLOCK]);
    line_u64(out, "fcntl", n.locks[LOCK_OWNER_FCNTL]);
    line_u64(out, "waiters", n.waiting);
}

static bool sees_totals(const struct text_request *a)
{
    return name_access_for_totals(a->request.caller.uid).len == 0 ||
           a->handle->control->are_totals_public;
}

/* Append the text of `.holdfast/status`. The argument `status` is the connected node's response, or
 * NULL if the node did not respond. */
static void status_text(struct text_request *a, const Hf__Status *status)
{
    struct control *c = a->handle->control;
    struct buf *out = &a->text;
    struct fs *fs = c->fs;
    struct client_info info = client_info(fs->client);
    if (status != NULL) {
        c->term = status->term;
        c->index = status->applied_index;
    }
    line_text(out, "source", fs->options->source);
    line_text(out, "mount", fs->dir);
    if (fs->socket != NULL)
        line_text(out, "socket", fs->socket);
    line_text(out, "host", fs->namer.host);
    line_text(out, "version", version_text());
    line_u64(out, "pid", (uint64_t)fs->mount_state.pid);
    line_u64(out, "restarts", fs->mount_state.n_restarts);
    line_u64(out, "uptime_ms",
             (clock_boot_ns(clock_system()) - fs->mount_state.began_boot_ns) / NS_PER_MS);
    add_connection(c, &info, status, out);
    for (enum tls_part part = 0; part < TLS_PARTS; part++) {
        struct tls_validity validity = fs->tls_periods[part];
        if (validity.begins_s > 0)
            line_u64(out, tls_parts[part].begins, (uint64_t)validity.begins_s);
        if (validity.expires_s > 0)
            line_u64(out, tls_parts[part].expires, (uint64_t)validity.expires_s);
    }
    add_session(&info, out);
    if (sees_totals(a))
        add_totals(fs, out);
    line_u64(out, "commands_pending", info.n_pending);
    add_job_options(fs->options, &info, out);
    line_text(out, "reader_refusal", job_obstacle_name(a->obstacle));
    line_text(out, "last_refusal", job_obstacle_name(fs->files->refusals.last));
    line_u64(out, "refusals", fs->files->refusals.n);
}

static void status_done(struct text_request *a, const Hf__Status *status)
{
    if (a->handle->file == CONTROL_METRICS)
        control_metrics_file(a->handle->control, sees_totals(a), &a->text);
    else
        status_text(a, status);
    text_request_done(a, 0);
}

static void on_status(void *arg, const struct client_reply *reply)
{
    struct text_request *a = arg;
    const Hf__Status *status = reply->status == 0 ? reply->query->status : NULL;
    if (status != NULL && status->counts != NULL)
        a->handle->control->are_totals_public = !status->counts->are_hidden;
    status_done(a, status);
}

static void query_status(struct text_request *a)
{
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__STATUS;
    /* Also for root, so that each response updates `are_totals_public`. */
    query.credentials = pack_binary(bytes_str(CREDENTIALS_OTHER_USER));
    if (a->handle->file == CONTROL_STATUS)
        a->obstacle = caller_obstacle(a->request.fs, &a->request.caller);
    bool needs_node = a->handle->file == CONTROL_STATUS ||
                      name_access_for_totals(a->request.caller.uid).len > 0 ||
                      (a->is_open && control_has_ordinary_reader(a->handle));
    if (!needs_node || !client_info(a->request.fs->client).connected ||
        send_query(a, &query, true, false, on_status) != 0)
        status_done(a, NULL);
}

/* ---- members ---------------------------------------------------------------------------- */

static void member_line(const Hf__Member *m, uint64_t leader_id, struct buf *out)
{
    static const char *const roles[] = {"standby", "voter", "spare"};
    unsigned role = (unsigned)m->role;
    field_u64(out, "member", m->node_id);
    field_text(out, "role", role < sizeof roles / sizeof roles[0] ? roles[role] : "unknown");
    field_bool(out, "leader", m->node_id == leader_id);
    field_text(out, "raft", m->raft_address);
    field_text(out, "client", m->client_address);
    field_u64(out, "match_index", m->match_index);
    field_u64(out, "silent_ms", m->silent_ms);
    field_text(out, "from", "cluster");
    field_end(out);
}

/* Append the members that the client library knows, without a query. */
static void members_known(struct client *client, struct buf *out)
{
    struct client_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
    uint64_t leader_id = client_info(client).leader_id;
    unsigned n = client_nodes(client, nodes, NODES_MAX);
    for (unsigned i = 0; i < n; i++) {
        field_u64(out, "member", nodes[i].node_id);
        field_bool(out, "leader", nodes[i].node_id != 0 && nodes[i].node_id == leader_id);
        field_text(out, "client", nodes[i].address);
        field_bool(out, "connected", nodes[i].connected);
        field_text(out, "from", "mount");
        field_end(out);
    }
    free(nodes);
}

static void on_members(void *arg, const struct client_reply *reply)
{
    struct text_request *a = arg;
    struct client *client = a->request.fs->client;
    uint64_t leader_id = client_info(client).leader_id;
    for (size_t i = 0; reply->status == 0 && i < reply->query->n_members; i++)
        member_line(reply->query->members[i], leader_id, &a->text);
    if (a->text.size == 0)
        members_known(client, &a->text);
    text_request_done(a, 0);
}

static void query_members(struct text_request *a)
{
    struct client *client = a->request.fs->client;
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__MEMBERS;
    if (client_in_touch(client) && send_query(a, &query, true, true, on_members) == 0)
        return;
    members_known(client, &a->text);
    text_request_done(a, 0);
}

/* ---- sessions --------------------------------------------------------------------------- */

static void query_sessions(struct text_request *a, uint64_t after);

static void session_line(const Hf__Session *s, uint64_t own_id, struct buf *out)
{
    field_u64(out, "session", s->session_id);
    field_bytes(out, "host", pack_bytes(s->host));
    field_bool(out, "own", s->session_id == own_id);
    field_u64(out, "ttl_ms", s->ttl_ms);
    field_u64(out, "remaining_ms", s->remaining_ms);
    field_time(out, "opened", s->opened_wall_ms);
    field_bool(out, "lapsed", s->lapsed);
    field_u64(out, "holds", s->n_holds);
    field_u64(out, "waiters", s->n_waiters);
    field_bytes(out, "user", pack_bytes(s->user));
    field_end(out);
}

static void on_sessions(void *arg, const struct client_reply *reply)
{
    struct text_request *a = arg;
    int error = errno_of_status(reply->status);
    if (error == 0 && reply->query->code != LOCK_OK)
        error = EACCES;
    if (error != 0 || !fuse_request_waiting(&a->request)) {
        text_request_done(a, error);
        return;
    }
    const Hf__QueryReply *page = reply->query;
    uint64_t own_id = client_info(a->request.fs->client).session_id;
    for (size_t i = 0; i < page->n_sessions; i++)
        session_line(page->sessions[i], own_id, &a->text);
    if (!page->more || page->n_sessions == 0) {
        text_request_done(a, 0);
        return;
    }
    user_charge_begin(&a->charge, &a->request.fs->usages, a->request.caller.uid,
                      USER_OBJECT_BUFFER);
    if (!user_charge_fits(&a->charge, a->text.size)) {
        text_request_done(a, ENOMEM);
        return;
    }
    user_charge_set(&a->charge, a->text.size);
    query_sessions(a, page->sessions[page->n_sessions - 1]->session_id);
}

/* Query the page of sessions that follows session `after`. */
static void query_sessions(struct text_request *a, uint64_t after)
{
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__SESSIONS;
    query.session_id = after;
    query.limit = PAGE_MAX;
    if (a->is_open) /* As for any file, access is checked when it is opened. */
        query.credentials = name_access_for_totals(a->request.caller.uid);
    int error = send_query(a, &query, false, false, on_sessions);
    if (error != 0)
        text_request_done(a, error);
}

/* ---- Below `locks` ---------------------------------------------------------------------- */

static void on_lock(void *arg, const struct client_reply *reply)
{
    struct text_request *a = arg;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    if (node != NULL)
        lock_report_add(node, &a->text);
    /* Only a caller that has read before takes an empty text for a release. */
    if (node != NULL && node->n_holds == 0 && node->file == NULL && !a->handle->has_text)
        error = ENOENT;
    text_request_done(a, error);
}

static void query_lock(struct text_request *a)
{
    const struct control_handle *h = a->handle;
    const struct report_snapshot *snapshot = control_snapshot(h->control, h->node);
    /* Another reader may have a newer snapshot than the LOOKUP of this open. */
    bool is_first_open = a->is_open && snapshot != nullptr && snapshot->n_readers == 0;
    if (!is_first_open || !last_lookup_show(&a->request, h->node, SHOW_BRIEF, on_lock))
        cluster_show(&a->request, (struct target){.path = h->path}, SHOW_BRIEF, on_lock);
}

static void start(fuse_req_t req, struct control_handle *h, size_t size, off_t off, bool is_open)
{
    struct text_request *a = xcalloc(1, sizeof *a);
    a->handle = h;
    h->n_refs++;
    a->size = size;
    a->off = off;
    a->is_open = is_open;
    fuse_request_init(&a->request, req, NULL);
    if (h->file == CONTROL_STATUS || h->file == CONTROL_METRICS)
        query_status(a);
    else if (h->file == CONTROL_MEMBERS)
        query_members(a);
    else if (h->file == CONTROL_LOCKS)
        query_lock(a);
    else
        query_sessions(a, 0);
}

void control_query_text(fuse_req_t req, struct control_handle *h, size_t size, off_t off)
{
    start(req, h, size, off, false);
}

void control_query_for_open(fuse_req_t req, struct control_handle *h)
{
    start(req, h, 0, 0, true);
}
