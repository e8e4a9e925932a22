#include "fs/report/loss/revalidate.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/target.h"
#include "fs/locks/flock/lock_owner.h"
#include "fs/locks/flock/request.h"
#include "fs/report/loss/holder_leave.h"
#include "fs/report/loss/lease_rename.h"
#include "fs/report/loss/lock_lost.h"
#include "fs/state/core/fs.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#define RETRY_MS 50u  /* Retry delay after an inconclusive response. */
#define BUSY_MS  500u /* Retry delay after a query was rejected because of overload. */

struct revalidation {
    struct fs *fs;
    /* This check pages through all holds of the mount's session; `token` and `start` are the
     * position of the next page. */
    bool of_session;
    bool of_directory; /* The query is for the directory that a lease may have become. */
    uint64_t start;
    /* Owner string of the flock or fcntl lock to check (owned); NULL when checking a lease or the
     * whole session. */
    char *owner;
    bool is_suspect;         /* The check counts in revalidation_queue.n_suspects. */
    enum loss_reason reason; /* Reported if the owner's lock is gone. */
    uint64_t token;          /* The lease's token, or the owner's latest token at query time. */
    uint64_t file_id;        /* The owner's file ID at query time. */
    uint64_t stamp_ns;       /* Timestamp of the lease's latest update at query time. */
    TAILQ_ENTRY(revalidation) link;
};

struct revalidation_queue *revalidate_new(struct fs *fs)
{
    struct revalidation_queue *all = xcalloc(1, sizeof *all);
    TAILQ_INIT(&all->waiting);
    (void)uv_timer_init(fs->loop, &all->again); /* Never fails. */
    all->again.data = fs;
    return all;
}

static void end_suspicion(struct revalidation *d)
{
    d->fs->revalidations->n_suspects -= d->is_suspect;
    d->is_suspect = false;
}

static void revalidation_free(struct revalidation *d)
{
    end_suspicion(d);
    free(d->owner);
    free(d);
}

void revalidate_clear(struct revalidation_queue *all)
{
    struct revalidation *d, *next;
    TAILQ_FOREACH_SAFE(d, &all->waiting, link, next) {
        TAILQ_REMOVE(&all->waiting, d, link);
        revalidation_free(d);
    }
}

void revalidate_close(struct revalidation_queue *all)
{
    all->closed = true;
    revalidate_clear(all);
    uv_close((uv_handle_t *)&all->again, NULL);
}

/* ---- Locks of the session ---- */

static struct lock_owner *lock_owner_of_check(const struct revalidation *d)
{
    return lock_owner_find_holder(d->fs, bytes_str(d->owner));
}

/* Build the query for a lock owner. Return: false if the owner holds nothing any more. */
static bool build_lock_query(struct revalidation *d, Hf__Query *query)
{
    const struct lock_owner *l = lock_owner_of_check(d);
    if (l == NULL)
        return false;
    d->token = l->token;
    query->what = HF__QUERY__WHAT__SHOW;
    struct target target = lock_owner_target(l);
    target_query(&target, query);
    query->or_name = l->scope == SCOPE_FILE_OR_NAME;
    d->file_id = target.file_id;
    query->owner = pack_binary(bytes_str(d->owner));
    query->own = query->brief = true;
    return true;
}

/* Return true if one of the node's holds contains byte `at`; *ret_end is then its last byte. */
static bool shows_byte(const Hf__Node *node, uint64_t at, uint64_t *ret_end)
{
    for (size_t i = 0; i < node->n_holds; i++) {
        *ret_end = UINT64_MAX - node->holds[i]->end_inverted;
        if (node->holds[i]->start <= at && at <= *ret_end)
            return true;
    }
    return false;
}

static bool shows_all(const Hf__Node *node, const struct byte_ranges *held)
{
    if (node->n_holds >= LOCK_LIST_MAX)
        return true; /* The list may be truncated, so assume that all ranges exist. */
    for (struct byte_range *r = byte_ranges_from(held, 0); r != NULL; r = byte_ranges_next(r)) {
        uint64_t at = r->start, end;
        do {
            if (!shows_byte(node, at, &end))
                return false;
            at = end + 1;
        } while (end < r->end);
    }
    return true;
}

static bool has_changed_since_query(const struct revalidation *d, const struct lock_owner *l)
{
    return l->token != d->token || flock_is_unlocking(l) || l->file->is_moving ||
           lock_owner_target(l).file_id != d->file_id;
}

/* Compare an owner's ranges with the response, and report a missing range as a loss.
 * Return: false if the response is inconclusive because of a concurrent lock, unlock or rename. */
static bool check_lock(struct revalidation *d, const Hf__QueryReply *reply)
{
    struct lock_owner *l;
    while ((l = lock_owner_of_check(d)) != NULL) {
        bool is_shown = reply->n_nodes > 0 && shows_all(reply->nodes[0], &l->ranges);
        if (is_shown) /* A busy owner can keep its check inconclusive, but has missed no break. */
            end_suspicion(d);
        if (has_changed_since_query(d, l) || reply->n_nodes == 0)
            return false;
        if (is_shown)
            return true;
        /* The next iteration checks any other owner that shared the lost hold. */
        lock_lost(d->fs, l, loss_cause(d->reason));
    }
    /* After a rename, send_next() continues with the holds that have moved. */
    return d->reason != LOSS_RENAMED;
}

/* ---- Leases ---- */

static bool build_lease_query(struct revalidation *d, Hf__Query *query)
{
    const struct lease *h = leases_find(&d->fs->leases, d->token);
    d->of_directory = h != NULL && h->may_be_directory;
    if (d->of_directory) { /* The response has this entry's full path only if the directory exists. */
        query->what = HF__QUERY__WHAT__SHOW;
        query->brief = true;
        target_query(&(struct target){.path = "x", .parent_id = LOCK_LEASE_DIRECTORY | h->token},
                     query);
        return true;
    }
    if (h == NULL || h->state != LEASE_LIVE)
        return false;
    d->stamp_ns = client_lease_stamp_ns(h->deadline);
    query->what = HF__QUERY__WHAT__TOKEN;
    query->token = d->token;
    query->brief = true;
    return true;
}

static void on_adopted(void *arg, const struct client_result *r)
{
    struct revalidation *d = arg;
    struct lease *h = leases_find(&d->fs->leases, d->token);
    bool ended =
        r->status == 0 && (r->result->code == LOCK_NOT_HELD || r->result->code == LOCK_NOT_OWNER);
    if (h != NULL && ended) /* The lease ended between the query and the renewal. */
        revalidate_gone_lease(d->fs, h, loss_cause(LOSS_UNKNOWN));
    revalidation_free(d);
}

/* Redirect a lease's events to the current session. Events go to the session that acquired the
 * lease or, after that session ends, to the one that renews it. The renewal is minimal, so that it
 * changes nothing else. */
static void adopt(struct fs *fs, const struct lease *h, const Hf__Hold *shown)
{
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData path = pack_binary(bytes_str(h->at->path));
    if (h->state != LEASE_LIVE || shown->session_id == client_info(fs->client).session_id)
        return;
    command.op = LOCK_OP_RENEW;
    command.paths = &path;
    command.n_paths = 1;
    command.token = h->token;
    command.ttl_ms = LOCK_TTL_MS_MIN;
    command.flags = LOCK_F_ANYWHERE | LOCK_F_NO_LESS | LOCK_F_SAME_TIME;
    struct revalidation *d = xcalloc(1, sizeof *d);
    d->fs = fs;
    d->token = h->token;
    struct send_options options = {.timeout_ms = CLIENT_NO_TIMEOUT};
    if (cluster_send(fs, &command, options, on_adopted, d, NULL) < 0)
        revalidation_free(d);
}

void revalidate_gone_lease(struct fs *fs, struct lease *h, struct loss_cause cause)
{
    if (!h->is_provisional_dir || h->state != LEASE_LIVE ||
        (cause.reason != LOSS_RELEASED && cause.reason != LOSS_UNKNOWN)) {
        leases_gone(h, cause);
        return;
    }
    h->may_be_directory = true;
    revalidate_lease(fs, h);
    lease_end(h,
              h->may_be_directory || cause.reason == LOSS_RELEASED ? loss_cause(LOSS_NONE) : cause);
}

static void check_directory(struct lease *h, const Hf__QueryReply *reply)
{
    lease_ref(h);
    if (h->may_be_directory && (reply->n_nodes == 0 || reply->nodes[0]->path.len <= 1)) {
        lease_report(h, loss_cause(LOSS_RELEASED));
        h->lost = true;
    }
    h->may_be_directory = false;
    lease_changed(h);
    lease_unref(h);
}

static void check_lease(const struct revalidation *d, const Hf__QueryReply *reply)
{
    struct fs *fs = d->fs;
    struct lease *h = leases_find(&fs->leases, d->token);
    if (h == NULL)
        return;
    if (d->of_directory) {
        check_directory(h, reply);
        return;
    }
    if (reply->n_nodes == 0 || reply->nodes[0]->n_holds == 0) {
        revalidate_gone_lease(fs, h, loss_cause(LOSS_UNKNOWN));
        return;
    }
    const Hf__Hold *shown = reply->nodes[0]->holds[0];
    bool news = h->deadline != NULL &&
                /* A renewal may be newer than the response. */
                client_lease_stamp_ns(h->deadline) != d->stamp_ns;
    if (!news)
        leases_observed(h, 0, shown->session_id, shown->ttl_ms, shown->deadline_ns);
    if (shown->pinned)
        auto_renew_pinned(h);
    lease_renamed(fs, d->token, pack_bytes(reply->nodes[0]->path), reply->index, false);
    adopt(fs, h, shown);
}

/* ---- Stale holds ---- */

static bool build_session_query(const struct revalidation *d, Hf__Query *query)
{
    query->what = HF__QUERY__WHAT__SESSION;
    query->session_id = client_info(d->fs->client).session_id;
    query->token = d->token;
    query->start = d->start;
    query->brief = true;
    return query->session_id != 0;
}

static void on_released(void *arg, const struct client_result *result)
{
    (void)arg;
    (void)result; /* If the release fails, the hold lasts until the session closes or expires. */
}

static void release(struct fs *fs, const Hf__Node *node, const Hf__Hold *h)
{
    struct send_options options = {.timeout_ms = CLIENT_NO_TIMEOUT, .is_upkeep = true};
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData path = node->path;
    LOG_INFO("releasing a stale lock that no process holds", "path=%s token=%" PRIu64,
             log_quote(pack_bytes(node->path)), h->token);
    command.op = LOCK_OP_RELEASE;
    command.paths = &path;
    command.n_paths = 1;
    command.token = h->token;
    /* Find the hold by its token, because its file may have been renamed since the query. */
    command.flags = LOCK_F_ANYWHERE;
    /* After a failure, no process relies on the hold, which ends with the session. */
    (void)cluster_send(fs, &command, options, on_released, NULL, NULL);
}

/* Releases holds of the mount's session that no local lock owner has.
 *
 * A daemon leaves such a hold if it dies just before sending the release, or misses the event of a
 * rename that has overtaken the release. A non-blocking request would clear the hold through a
 * holder probe (holder_probe_respond()), but a blocking request would wait until unmount. */
static void stale_holds_release(struct fs *fs, const Hf__QueryReply *reply)
{
    for (size_t i = 0; i < reply->n_nodes && !fs->closed; i++) {
        const Hf__Node *node = reply->nodes[i];
        const Hf__Hold *h = node->n_holds > 0 ? node->holds[0] : NULL;
        if (h != NULL && h->session_bound && owner_is_of(&fs->namer, pack_bytes(h->owner)) &&
            lock_owner_with_text(fs, pack_bytes(h->owner)) == NULL)
            release(fs, node, h);
    }
}

/* Release the holds that no local process owns, in one page of the cluster's list of the session's
 * holds. Return: false if more pages follow. */
static bool check_session(struct revalidation *d, const Hf__QueryReply *reply)
{
    const Hf__Node *node = reply->n_nodes > 0 ? reply->nodes[reply->n_nodes - 1] : NULL;
    const Hf__Hold *last = node != NULL && node->n_holds > 0 ? node->holds[0] : NULL;
    stale_holds_release(d->fs, reply);
    if (!reply->more || last == NULL)
        return true;
    d->token = last->token;
    d->start = last->start;
    return false;
}

/* ---- Query queue ---- */

static void send_next(struct fs *fs);

static void on_retry(uv_timer_t *timer)
{
    send_next(timer->data);
}

static void retry_later(struct revalidation *d, uint64_t in_ms)
{
    struct revalidation_queue *all = d->fs->revalidations;
    TAILQ_INSERT_TAIL(&all->waiting, d, link);
    (void)uv_timer_start(&all->again, on_retry, in_ms, 0); /* Never fails. */
}

static void on_response(void *arg, const struct client_reply *reply)
{
    struct revalidation *d = arg;
    struct fs *fs = d->fs;
    bool decided = true; /* A query that the access policy denies is not retried. */
    fs->revalidations->n_in_flight--;
    if (reply->status == 0 && d->of_session)
        decided = check_session(d, reply->query);
    else if (reply->status == 0 && d->owner != NULL)
        decided = check_lock(d, reply->query);
    else if (reply->status == 0)
        check_lease(d, reply->query);
    if (fs->revalidations->closed || (decided && reply->status != -EBUSY))
        revalidation_free(d);
    else
        retry_later(d, decided ? BUSY_MS : RETRY_MS);
    send_next(fs);
    holder_leave_after_checks(fs);
}

static void send_next(struct fs *fs)
{
    struct revalidation_queue *all = fs->revalidations;
    struct revalidation *d;
    while (!all->closed && !uv_is_active((uv_handle_t *)&all->again) &&
           all->n_in_flight < REVALIDATE_IN_FLIGHT_MAX &&
           (d = TAILQ_FIRST(&all->waiting)) != NULL) {
        Hf__Query query = HF__QUERY__INIT;
        TAILQ_REMOVE(&all->waiting, d, link);
        /* An owner's release misses the holds that have moved, so search the session for them. */
        if (!d->of_session && d->reason == LOSS_RENAMED && lock_owner_of_check(d) == NULL) {
            d->of_session = true;
            d->token = 0;
        }
        if (!(d->of_session      ? build_session_query(d, &query)
              : d->owner != NULL ? build_lock_query(d, &query)
                                 : build_lease_query(d, &query)))
            revalidation_free(d);
        else if (client_query(fs->client, &query, CLIENT_NO_TIMEOUT, false, on_response, d) == 0)
            all->n_in_flight++;
        else
            retry_later(d, BUSY_MS);
    }
}

static void add(struct revalidation *d)
{
    TAILQ_INSERT_TAIL(&d->fs->revalidations->waiting, d, link);
    send_next(d->fs);
}

void revalidate_lock_owner(struct fs *fs, struct lock_owner *l, enum loss_reason reason)
{
    struct revalidation *d = xcalloc(1, sizeof *d);
    d->fs = fs;
    d->reason = reason;
    d->owner = xstrdup(l->text);
    d->is_suspect = reason == LOSS_UNKNOWN;
    fs->revalidations->n_suspects += d->is_suspect;
    add(d);
}

bool revalidate_is_checking(const struct fs *fs)
{
    /* A restarted daemon ignores events until it has replayed its requests. */
    return fs->pending_commands != NULL || fs->revalidations->n_suspects > 0;
}

void revalidate_lease(struct fs *fs, const struct lease *h)
{
    struct revalidation *d = xcalloc(1, sizeof *d);
    d->fs = fs;
    d->token = h->token;
    add(d);
}

void revalidate_session(struct fs *fs)
{
    struct revalidation *d = xcalloc(1, sizeof *d);
    d->fs = fs;
    d->of_session = true;
    add(d);
}
