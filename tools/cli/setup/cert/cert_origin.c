#include "tools/cli/setup/cert/cert_origin.h"

#include "raftstore/base/json_set.h"

#include <stdio.h>
#include <stdlib.h>

#define UNCONFIRMED "unconfirmed" /* Marks a response whose member list must not be saved. */

struct origin_vote {
    json_t *state;   /* Contents of CERT_STATE_FILE; NULL if it does not apply. */
    json_t *voters;  /* Maps addresses to responses. */
    bool by_members; /* The voters are known members, not just configured addresses. */
};

static size_t count_members(const json_t *o)
{
    return json_array_size(json_object_get(o, "members"));
}

static const json_t *member_at(const json_t *o, size_t i)
{
    return json_array_get(json_object_get(o, "members"), i);
}

static bool lists_address(const json_t *o, const char *address)
{
    for (size_t i = 0; i < count_members(o); i++)
        if (strcmp(cert_string(member_at(o, i), "client"), address) == 0)
            return true;
    return false;
}

static bool has_cluster_id(const json_t *o)
{
    return cert_string(o, "cluster")[0] != '\0';
}

static bool has_same(const json_t *a, const json_t *b, const char *field)
{
    return json_equal(json_object_get(a, field), json_object_get(b, field));
}

/* Return true if a response claims to come from the known cluster or from its take-over. */
static bool continues(const json_t *state, const json_t *response)
{
    if (cert_integer(response, "era") > cert_integer(state, "era"))
        return true;
    if (has_cluster_id(state) && has_cluster_id(response))
        return has_same(state, response, "cluster");
    size_t n = 0;
    for (size_t i = 0; i < count_members(state); i++)
        n += lists_address(response, cert_string(member_at(state, i), "client"));
    return count_members(state) == 0 || 2 * n > count_members(state);
}

static void find_voters(struct origin_vote *v, json_t *responses, bool by_members)
{
    const char *address;
    json_t *response;
    v->by_members = by_members;
    json_object_foreach(responses, address, response) {
        if (count_members(response) > 0 &&
            (by_members ? lists_address(v->state, address) : continues(v->state, response)))
            (void)json_object_set(v->voters, address, response);
    }
}

static bool
votes_for(const struct origin_vote *v, const json_t *voter, const char *address, const json_t *node)
{
    if (has_cluster_id(voter) && has_cluster_id(node) && !has_same(voter, node, "cluster"))
        return false;
    /* A configured address can be another name of a member. */
    return voter == node || lists_address(voter, address) ||
           (!v->by_members && has_same(voter, node, "members"));
}

static size_t count_votes(const struct origin_vote *v, const char *address, const json_t *node)
{
    const char *key;
    json_t *voter;
    size_t n = 0;
    json_object_foreach(v->voters, key, voter) {
        n += votes_for(v, voter, address, node);
    }
    return n;
}

/* Return an array of the voters with the most votes.  The known cluster id breaks a tie. */
static json_t *find_winners(const struct origin_vote *v)
{
    json_t *winners = json_array(), *voter;
    const char *address;
    size_t best = 0;
    json_object_foreach(v->voters, address, voter) {
        size_t score = 2 * count_votes(v, address, voter) + has_same(v->state, voter, "cluster");
        if (score > best) {
            best = score;
            (void)json_array_clear(winners);
        }
        if (score == best)
            (void)json_array_append(winners, voter);
    }
    return winners;
}

/* A new cluster id means a restore, or a removed node that runs its own cluster while the members
 * are down.  A majority of the known members, or this host's own node, confirms a restore. */
static bool is_confirmed(const struct origin_vote *v, const char *address, const json_t *node)
{
    struct host_node own = {0};
    if (continues(v->state, node) || 2 * count_votes(v, address, node) > count_members(v->state))
        return true;
    const json_t *voter = host_read_node(&own) == 0 ? json_object_get(v->voters, own.client) : NULL;
    host_node_deinit(&own);
    return voter != NULL && votes_for(v, voter, address, node);
}

static json_t *select_responses(const struct origin_vote *v, json_t *responses)
{
    json_t *selected = json_object(), *winners = find_winners(v), *node;
    const char *address;
    json_object_foreach(responses, address, node) {
        bool is_own = json_array_size(winners) > 0 && count_members(node) > 0;
        for (size_t i = 0; i < json_array_size(winners) && is_own; i++)
            is_own = votes_for(v, json_array_get(winners, i), address, node);
        if (is_own && !is_confirmed(v, address, node)) {
            /* Renewal within the installed CA keeps the host working in either case. */
            is_own = cert_integer(node, "generation") <= cert_integer(v->state, "generation");
            json_set_bool(node, UNCONFIRMED, true);
        }
        if (is_own)
            (void)json_object_set(selected, address, node);
    }
    json_decref(winners);
    return selected;
}

json_t *cert_origin_select(struct cert_client *c, json_t *responses)
{
    struct origin_vote v = {.voters = json_object()};
    /* A single address in --cluster is the administrator's decision. */
    if (c->cli->cluster == NULL || strchr(c->cli->cluster, ',') != NULL)
        v.state = cert_read_json(c->dir, CERT_STATE_FILE);
    find_voters(&v, responses, true);
    if (json_object_size(v.voters) == 0)
        find_voters(&v, responses, false);
    json_t *selected = select_responses(&v, responses), *response;
    const char *address;
    json_object_foreach(responses, address, response) {
        if (json_object_size(selected) == 0) {
            c->code = EXIT_REFUSED;
            (void)snprintf(c->error, sizeof c->error,
                           "the known members do not confirm that %s belongs to this host's "
                           "cluster: stop any removed node, or run 'holdfast --cluster ADDRESS "
                           "cert renew' with the address of a current member",
                           address);
        } else if (json_object_get(selected, address) == NULL) {
            json_set_bool(c->unreachable, address, true);
        }
    }
    json_decref(v.voters);
    json_decref(v.state);
    return selected;
}

bool cert_origin_is_successor(const char *dir, const json_t *response)
{
    json_t *state = cert_read_json(dir, CERT_STATE_FILE);
    bool is_new =
        has_cluster_id(state) && has_cluster_id(response) && !has_same(state, response, "cluster");
    json_decref(state);
    return is_new && json_object_get(response, UNCONFIRMED) == NULL;
}

int cert_origin_save(const char *dir, const json_t *response, json_int_t generation)
{
    if (json_object_get(response, UNCONFIRMED) != NULL)
        return EXIT_DONE;
    json_t *old = cert_read_json(dir, CERT_STATE_FILE), *former = json_object();
    (void)json_object_update(former, json_object_get(old, "former"));
    for (size_t i = 0; i < count_members(old); i++)
        json_set_bool(former, cert_string(member_at(old, i), "client"), true);
    for (size_t i = 0; i < count_members(response); i++)
        (void)json_object_del(former, cert_string(member_at(response, i), "client"));
    const json_t *source = has_cluster_id(response) ? response : old;
    json_t *state =
        json_pack("{s:I, s:O?, s:s, s:I, s:o}", "generation", generation, "members",
                  json_object_get(response, "members"), "cluster", cert_string(source, "cluster"),
                  "era", cert_integer(source, "era"), "former", former);
    char *text = json_dumps(state, JSON_COMPACT);
    int code = cert_write(dir, CERT_STATE_FILE, text, 0644);
    free(text);
    json_decref(state);
    json_decref(old);
    return code;
}
