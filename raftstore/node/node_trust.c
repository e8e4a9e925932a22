/* Refuses revoked identities, removed nodes, and certificates that impersonate a member.
 *
 * Revocation is by name and key, so it covers renewals and outlasts a CA.  The leader logs a
 * node's removal just before the membership change.  That record has no effect while the node is
 * a member, so a failure between the two entries is harmless.
 *
 * The host of a removed node has the CA key.  Once `holdfast member remove` has retired such a host,
 * the nodes also refuse every certificate of that CA whose key has no record.
 *
 * A node checks its own copy of the registry.  A partitioned node can accept a revoked client,
 * but can serve it neither a command nor a linearizable read.  A node without a leader accepts Raft
 * messages from an unknown id with a valid certificate, because it may have missed the addition of
 * the leader.  Only the end of a rotation therefore excludes an attacker who has the CA key. */
#include "raftstore/node/node_trust.h"

#include "raftstore/base/json_set.h"
#include "raftstore/lock/registry_users.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define RECHECK_MS           200u /* Changes within this time share one check of all connections. */
#define UNRECORDED_MAX       256u
#define UNRECORDED_BYTES_MAX 1800u /* All certificates must fit in one response frame. */

enum trust_verdict {
    TRUST_ACCEPTED,
    TRUST_REVOKED,
    TRUST_REMOVED,
    TRUST_WRONG_KEY,
    TRUST_UNRECORDED,
    TRUST_EXPIRED,
};

enum registry_state
node_trust_state(const struct node *n, const struct identity *identity, const char *key)
{
    char uri[IDENTITY_URI_BYTES_MAX + 1];
    return registry_state(replica_table(n->replica), bytes_str(identity_name(identity, uri)),
                          bytes_str(key));
}

bool node_is_member(const struct node *n, uint64_t id)
{
    const struct raft_configuration *members = replica_members(n->replica);
    for (unsigned i = 0; i < members->n; i++)
        if (members->servers[i].id == id)
            return true;
    return false;
}

/* Return true if `name` has a recorded key from the cluster's CA.  A manual replacement of the CA
 * also replaces the keys, so a record from an earlier CA binds nothing. */
static bool is_bound(const struct node *n, struct bytes name)
{
    const struct lock_table *t = replica_table(n->replica);
    bool found = false;
    for (const struct registry_record *r = registry_next(t, name, bytes_str(""));
         r != NULL && bytes_equal(r->name, name) && !found; r = registry_next(t, name, r->key)) {
        char *pem = xasprintf("%.*s", (int)r->value.size, (const char *)r->value.data);
        found = r->state == REGISTRY_RECORDED && node_certificates_issued(n, pem);
        free(pem);
    }
    return found;
}

/* Only keys from the cluster's own CA are bound, because an external CA changes them at renewal. */
static bool has_wrong_key(const struct node *n, const struct stream *s)
{
    char uri[IDENTITY_URI_BYTES_MAX + 1];
    const struct lock_table *t = replica_table(n->replica);
    struct bytes name = bytes_str(identity_name(stream_identity(s), uri));
    const struct registry_record *r = registry_find(t, name, bytes_str(stream_key(s)));
    if ((r != NULL && r->state < REGISTRY_REMOVED) || !is_bound(n, name))
        return false;
    char *pem = stream_certificate(s);
    bool is_wrong = node_certificates_issued(n, pem);
    free(pem);
    return is_wrong;
}

/* A restore turns the removal of a node into a revocation, which must not reach the node's
 * successor or its mount after `holdfast cluster replace-disk`. */
static bool is_replaced_node(const struct registry_record *r)
{
    return bytes_has_prefix(r->name, "node/") &&
           memmem(r->value.data, r->value.size, CERTIFICATE_REPLACED_MARK,
                  strlen(CERTIFICATE_REPLACED_MARK)) != nullptr;
}

/* Return true if the key is revoked under any name.  A joined node shares its key with its mount. */
static bool is_key_revoked(struct node *n, const char *key)
{
    const struct lock_table *t = replica_table(n->replica);
    if (n->trust.revoked_keys == NULL) {
        n->trust.revoked_keys = json_object();
        for (const struct registry_record *r = registry_next(t, bytes_str(""), bytes_str(""));
             r != NULL; r = registry_next(t, r->name, r->key))
            if (r->state == REGISTRY_REVOKED && r->key.size > 0 && !is_replaced_node(r))
                (void)json_object_setn_new(n->trust.revoked_keys, r->key.data, r->key.size,
                                           json_true());
    }
    return json_object_get(n->trust.revoked_keys, key) != NULL;
}

static bool has_successor(const struct lock_table *t, struct bytes name)
{
    const struct registry_record *r = registry_next(t, name, bytes_str(""));
    for (; r != nullptr && bytes_equal(r->name, name); r = registry_after(r))
        if (is_replaced_node(r))
            return true;
    return false;
}

bool node_is_retired(const struct node *n, uint64_t id)
{
    char node[32], mark[32];
    const struct lock_table *t = replica_table(n->replica);
    (void)snprintf(node, sizeof node, "node/%" PRIu64, id);
    (void)snprintf(mark, sizeof mark, REGISTRY_RETIRED "%" PRIu64, id);
    /* The mark precedes the removal and is permanent, but the removal can still be refused.  If
     * `holdfast cluster replace-disk` removes the node later, its host stays in the cluster. */
    return registry_find(t, bytes_str(mark), bytes_str("")) != nullptr && !node_is_member(n, id) &&
           registry_state(t, bytes_str(node), bytes_str("")) >= REGISTRY_REMOVED &&
           !has_successor(t, bytes_str(node));
}

static bool has_retired_host(const struct node *n)
{
    const struct registry_record *r =
        registry_next(replica_table(n->replica), bytes_str(REGISTRY_RETIRED), bytes_str(""));
    for (; r != nullptr && bytes_has_prefix(r->name, REGISTRY_RETIRED); r = registry_after(r))
        if (node_is_retired(n, node_retired_id(r->name)))
            return true;
    return false;
}

bool node_has_key_of(const struct node *n, uint64_t id, const char *key)
{
    const struct registry_record *r =
        registry_next(replica_table(n->replica), bytes_str(""), bytes_str(""));
    for (; r != nullptr && !registry_is_user(r->name); r = registry_after(r))
        if (r->node_id == id && r->state == REGISTRY_RECORDED &&
            bytes_equal(r->key, bytes_str(key)))
            return true;
    return false;
}

bool node_lacks_record(const struct node *n, const struct stream *s)
{
    char uri[IDENTITY_URI_BYTES_MAX + 1];
    const struct identity *peer = stream_identity(s);
    if (stream_tls(s) == nullptr || !tls_session_is_private(stream_tls(s)) ||
        node_is_member(n, peer->node_id) ||
        registry_find(replica_table(n->replica), bytes_str(identity_name(peer, uri)),
                      bytes_str(stream_key(s))) != nullptr)
        return false;
    /* A restore drops the records of the nodes, but a joined node shares the key of its mount. */
    if (peer->kind == IDENTITY_NODE && node_has_key_of(n, peer->node_id, stream_key(s)))
        return false;
    char *pem = stream_certificate(s);
    bool is_own = node_certificates_issued(n, pem);
    free(pem);
    return is_own;
}

/* A connection keeps the certificate of its handshake, so a renewal shows only in the registry. */
static bool has_expired(struct node *n, const struct stream *s)
{
    char uri[IDENTITY_URI_BYTES_MAX + 1];
    struct certificate renewed = {};
    if (stream_tls(s) == nullptr)
        return false;
    int64_t now_s = (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S);
    int64_t expires_s = tls_session_expires_s(stream_tls(s));
    const struct registry_record *r =
        expires_s < now_s ? registry_find(replica_table(n->replica),
                                          bytes_str(identity_name(stream_identity(s), uri)),
                                          bytes_str(stream_key(s)))
                          : nullptr;
    if (r != nullptr) {
        char *pem = xasprintf("%.*s", (int)r->value.size, (const char *)r->value.data);
        expires_s = certificate_parse(pem, &renewed) == 0 ? renewed.expires_s : expires_s;
        free(pem);
    }
    if (expires_s >= now_s && (n->trust.expiry_s == 0 || expires_s < n->trust.expiry_s))
        n->trust.expiry_s = expires_s;
    return expires_s < now_s;
}

static enum trust_verdict verdict_of(struct node *n, const struct stream *s)
{
    const struct identity *peer = s != NULL ? stream_identity(s) : NULL;
    if (peer == NULL || peer->kind == IDENTITY_NONE || n->replica == NULL)
        return TRUST_ACCEPTED;
    /* The host of a removed node can still ask that node for its status. */
    if (peer->node_id == n->config.id && strcmp(stream_key(s), tls_context_key(n->hub.tls)) == 0)
        return TRUST_ACCEPTED;
    enum registry_state state = node_trust_state(n, peer, stream_key(s));
    if (peer->kind == IDENTITY_NODE && state >= REGISTRY_REMOVED &&
        !node_is_member(n, peer->node_id))
        return TRUST_REMOVED;
    /* Revoking a mount must not cost the cluster a voter. */
    if (state == REGISTRY_REVOKED ||
        (!node_is_member(n, peer->node_id) && is_key_revoked(n, stream_key(s))))
        return TRUST_REVOKED;
    if (peer->kind == IDENTITY_NODE && has_wrong_key(n, s))
        return TRUST_WRONG_KEY;
    if (n->trust.is_loaded && has_retired_host(n) && node_lacks_record(n, s))
        return TRUST_UNRECORDED;
    return has_expired(n, s) ? TRUST_EXPIRED : TRUST_ACCEPTED;
}

/* Like verdict_of(), for a stream that may come from another node.  This node may have missed the
 * addition of that node, so it refuses an unrecorded one only while it follows another leader. */
static enum trust_verdict peer_verdict_of(struct node *n, const struct stream *s)
{
    enum trust_verdict verdict = verdict_of(n, s);
    if (verdict != TRUST_UNRECORDED || stream_identity(s)->kind != IDENTITY_NODE)
        return verdict;
    uint64_t leader_id = replica_view(n->replica).leader_id;
    if (leader_id != 0 && leader_id != stream_identity(s)->node_id)
        return verdict;
    node_trust_changed(n, false);
    return TRUST_ACCEPTED;
}

static const char *explain(struct node *n, const struct stream *s, enum trust_verdict verdict)
{
    static const char *const causes[] = {
        [TRUST_REVOKED] = "is revoked: get a new one, or join with a new token",
        [TRUST_REMOVED] =
            "belongs to a node that was removed from the cluster: join with a new token",
        [TRUST_WRONG_KEY] = "does not have the key that the cluster recorded for that node",
        [TRUST_UNRECORDED] = ("is not recorded, as required since a node's removal: issue it on a "
                              "node, or join with a token"),
        [TRUST_EXPIRED] = "has expired: renew it, or join with a new token",
    };
    char uri[IDENTITY_URI_BYTES_MAX + 1];
    if (verdict == TRUST_ACCEPTED)
        return NULL;
    (void)snprintf(n->trust.refusal, sizeof n->trust.refusal, "the certificate %s %s",
                   identity_name(stream_identity(s), uri), causes[verdict]);
    return n->trust.refusal;
}

const char *node_trust_refusal(struct node *n, const struct stream *s)
{
    return explain(n, s, verdict_of(n, s));
}

/* Remember a certificate without a record, so that a rotation can show what it leaves behind. */
static void note_unrecorded(struct node *n, const struct stream *s)
{
    char uri[IDENTITY_URI_BYTES_MAX + 1], id[sizeof uri + TLS_KEY_BYTES];
    const char *name = identity_name(stream_identity(s), uri);
    if (registry_find(replica_table(n->replica), bytes_str(name), bytes_str(stream_key(s))) != NULL)
        return;
    if (n->trust.unrecorded == NULL)
        n->trust.unrecorded = json_object();
    json_t *seen = n->trust.unrecorded;
    (void)snprintf(id, sizeof id, "%s %s", name, stream_key(s));
    (void)json_object_del(seen, id);
    if (json_object_size(seen) == UNRECORDED_MAX)
        (void)json_object_del(seen, json_object_iter_key(json_object_iter(seen)));
    char *pem = stream_certificate(s);
    if (pem != NULL && strlen(pem) <= UNRECORDED_BYTES_MAX)
        json_set(seen, id,
                 json_pack("{s:s, s:I}", "certificate", pem, "seen_s",
                           (json_int_t)(clock_wall_ns(clock_system()) / NS_PER_S)));
    free(pem);
}

const char *node_trust_admit_client(void *arg, const struct stream *s, bool *ret_is_final)
{
    struct node *n = arg;
    enum trust_verdict verdict = verdict_of(n, s);
    const char *why = explain(n, s, verdict);
    /* A follower may be about to apply the record of a host that has just joined. */
    *ret_is_final = verdict != TRUST_UNRECORDED || replica_view(n->replica).ready;
    if (why == NULL && stream_identity(s) != NULL && n->replica != NULL) {
        note_unrecorded(n, s);
        node_certificates_note(n, s);
    }
    return why;
}

enum peers_standing node_trust_peer_standing(void *arg, const struct stream *s)
{
    struct node *n = arg;
    enum trust_verdict verdict = peer_verdict_of(n, s);
    /* The stored log may record a newer key, and the node needs its peers to apply that log. */
    if (verdict == TRUST_WRONG_KEY && !n->trust.is_loaded)
        return PEERS_TRUSTED;
    return verdict == TRUST_ACCEPTED  ? PEERS_TRUSTED
           : verdict == TRUST_REMOVED ? PEERS_REMOVED
                                      : PEERS_UNTRUSTED;
}

const char *node_trust_check_new_member(const struct node *n, uint64_t id)
{
    char text[32];
    const struct lock_table *t = replica_table(n->replica);
    (void)snprintf(text, sizeof text, "node/%" PRIu64, id);
    struct bytes name = bytes_str(text);
    if (node_is_member(n, id) || registry_has_key(t, name, REGISTRY_RECORDED) ||
        (!registry_has_key(t, name, REGISTRY_REMOVED) &&
         registry_state(t, name, bytes_str("")) != REGISTRY_REVOKED))
        return NULL;
    return "a node with this id was removed or revoked: run 'holdfast cluster invite node', and "
           "join the host with the new token";
}

bool node_trust_is_stale(struct node *n)
{
    return ((n->hub.tls != NULL && !n->trust.is_loaded) || n->trust.pending != nullptr) &&
           replica_view(n->replica).state == RAFT_LEADER;
}

void node_trust_changed(struct node *n, bool is_urgent)
{
    n->trust.has_news = true;
    if (is_urgent) {
        n->trust.is_urgent = true;
        json_decref(n->trust.revoked_keys);
        n->trust.revoked_keys = NULL;
    } else if (n->trust.recheck_ms == 0) {
        n->trust.recheck_ms = uv_now(n->config.loop) + RECHECK_MS;
    }
}

static const char *refusal_of_open_stream(void *arg, const struct stream *s)
{
    /* A node that forwards a connection could speak for any client. */
    if (stream_forwarder(s) != 0 && !node_is_member(arg, stream_forwarder(s)))
        return "the node that forwards the connection was removed from the cluster";
    return explain(arg, s, peer_verdict_of(arg, s));
}

/* A leader can truncate the stored log, and an idle cluster may never reach its old length. */
static bool has_applied_stored_log(const struct node *n)
{
    struct replica_view v = replica_view(n->replica);
    return v.ready || v.applied_index >= n->stored_index || v.applied_index >= v.last_index;
}

void node_trust_sweep(struct node *n)
{
    if (n->trust.expiry_s == 0 ||
        n->trust.expiry_s >= (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S))
        return;
    n->trust.expiry_s = 0; /* The check of the connections finds the next expiry. */
    n->trust.is_urgent = true;
}

void node_trust_enforce(struct node *n)
{
    if (!n->trust.is_loaded && node_is_alive(n) && has_applied_stored_log(n)) {
        n->trust.is_loaded = true;
        n->trust.loaded_ms = uv_now(n->config.loop);
        node_trust_changed(n, true);
    }
    if (n->trust.has_news && node_is_alive(n) && replica_view(n->replica).ready &&
        !replica_members_are_changing(n->replica))
        n->trust.has_news = !node_identities_revoke_retired(n);
    bool is_due = n->trust.recheck_ms != 0 && uv_now(n->config.loop) >= n->trust.recheck_ms;
    /* A node that requests its own removal gets the response before it is disconnected. */
    if (!n->trust.is_urgent &&
        (!is_due || !node_is_alive(n) || replica_members_are_changing(n->replica)))
        return;
    n->trust.is_urgent = false;
    if (is_due)
        n->trust.recheck_ms = 0;
    stream_hub_refuse(&n->hub, refusal_of_open_stream, n);
}
