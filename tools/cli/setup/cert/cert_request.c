/* Sends Admin.CERTIFICATES requests to individual nodes. */
#include "tools/cli/core/probe.h"
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/cert/cert_origin.h"

#include "raftstore/base/address.h"
#include "raftstore/base/json_set.h"
#include "raftstore/base/version.h"
#include "raftstore/options/config_file.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#define REQUEST_MS 4000
#define NODES_MAX  48u
#define PAGES_MAX  1000u /* Twice what a full list of the largest certificates needs. */

struct cert_call {
    struct cert_client *owner;
    const char *address;
    struct client *client;
    json_t *responses;
    unsigned *n_pending;
    unsigned n_pages;
};

static void add_address(struct cert_client *c, const char *text)
{
    struct address address;
    if (json_object_size(c->nodes) < NODES_MAX && address_parse(text, &address) == 0 &&
        !address.is_unix && address.port != 0)
        json_set_bool(c->nodes, text, true);
}

static void add_list(struct cert_client *c, const char *list)
{
    char *copy = xstrdup(list != NULL ? list : ""), *rest = copy, *address;
    while ((address = strsep(&rest, ",")) != NULL)
        add_address(c, address);
    free(copy);
}

static void add_members(struct cert_client *c, const json_t *o)
{
    const json_t *members = json_object_get(o, "members");
    for (size_t i = 0; i < json_array_size(members); i++)
        add_address(c, cert_string(json_array_get(members, i), "client"));
}

/* Add the nodes from the configuration file of a mount or a gateway. */
static void add_configured(struct cert_client *c, const char *path)
{
    struct config_file file;
    char *message = NULL;
    (void)config_file_read_mount(path, &file, &message); /* A missing file has no lines. */
    for (unsigned i = 0; i < file.n_lines; i++)
        if (strcmp(file.lines[i].name, "source") == 0) /* Or `cluster`, its other spelling. */
            add_list(c, file.lines[i].value);
    config_file_deinit(&file);
    free(message);
}

void cert_client_init(struct cert_client *c, struct cli *cli, const char *dir, json_t *unreachable)
{
    struct host_node node;
    *c = (struct cert_client){
        .cli = cli, .dir = dir, .nodes = json_object(), .unreachable = unreachable};
    c->code = EXIT_UNAVAILABLE;
    (void)snprintf(c->error, sizeof c->error,
                   "no node is reachable: check the cluster, or specify it with --cluster");
    if (cli->cluster != NULL) {
        add_list(c, cli->cluster);
        return;
    }
    json_t *state = cert_read_json(dir, CERT_STATE_FILE), *value;
    const char *address;
    add_members(c, state);
    if (host_read_node(&node) == 0)
        add_list(c, node.clients);
    host_node_deinit(&node);
    add_configured(c, HOST_MOUNT_CONF);
    add_configured(c, "/etc/holdfast/gateway.conf");
    /* Configuration files keep the addresses of removed nodes. */
    json_object_foreach(json_object_get(state, "former"), address, value) {
        (void)json_object_del(c->nodes, address);
    }
    json_decref(state);
    if (json_object_size(c->nodes) > 0)
        return;
    char *mounted = cli_cluster_of(cli->mount != NULL ? cli->mount : HOST_MOUNT_POINT);
    add_list(c, mounted);
    free(mounted);
}

void cert_client_ask_mount(struct cert_client *c)
{
    struct known_members known = known_members_read(c->dir);
    char *text = NULL;
    if (c->cli->cluster == NULL && probe_finish(probe_file(HOST_MOUNT_POINT "/.holdfast/members"),
                                                &text, NULL) == PROBE_FINE) {
        for (char *rest = text; rest != NULL;) {
            char *value = strsep(&rest, " \n");
            /* During an outage, the mount also lists removed nodes from its configuration. */
            if (strcmp(strsep(&value, "="), "client") == 0 && value != NULL &&
                !address_list_has(known.former, value))
                add_address(c, value);
        }
    }
    free(text);
    known_members_deinit(&known);
}

void cert_client_deinit(struct cert_client *c)
{
    json_decref(c->nodes);
}

static void note_failure(struct cert_call *call, const struct client_reply *reply)
{
    struct cert_client *c = call->owner;
    bool responded =
        reply->status == -EINVAL || reply->status == -EACCES || reply->status == -EPERM;
    if (reply->status == -ETIMEDOUT && !client_info(call->client).refused_by_all)
        json_set_bool(c->unreachable, call->address, true);
    if (!responded && c->code == EXIT_REFUSED)
        return; /* A refusal is the more useful message. */
    c->code = responded ? EXIT_REFUSED : EXIT_UNAVAILABLE;
    (void)snprintf(c->error, sizeof c->error, "%s: %s", call->address,
                   reply->text[0] != '\0' ? reply->text : strerror(-reply->status));
}

static void on_reply(void *arg, const struct client_reply *reply);

static bool send_request(struct cert_call *call, const char *request)
{
    const struct cli *cli = call->owner->cli;
    Hf__Admin admin = HF__ADMIN__INIT;
    admin.what = HF__ADMIN__WHAT__CERTIFICATES;
    admin.request = pack_binary(bytes_str(request));
    int rv = client_admin(call->client, &admin, cli->timeout_given ? cli->timeout_ms : REQUEST_MS,
                          on_reply, call);
    *call->n_pending += rv == 0;
    return rv == 0;
}

/* Store a response, and request the next page of a list.  Return: false on failure. */
static bool add_page(struct cert_call *call, json_t *page)
{
    const json_t *first = json_object_get(call->responses, call->address);
    if (first == NULL)
        (void)json_object_set(call->responses, call->address, page);
    else
        (void)json_object_update(json_object_get(first, "certificates"),
                                 json_object_get(page, "certificates"));
    if (json_object_get(page, "next") == NULL)
        return true;
    json_t *request = json_pack("{s:s, s:i, s:s}", "action", "list", "generation", 0, "from",
                                cert_string(page, "next"));
    char *text = json_dumps(request, JSON_COMPACT);
    bool is_sent = ++call->n_pages < PAGES_MAX && send_request(call, text);
    free(text);
    json_decref(request);
    return is_sent;
}

static void on_reply(void *arg, const struct client_reply *reply)
{
    struct cert_call *call = arg;
    json_t *page = NULL;
    --*call->n_pending;
    if (reply->status == 0)
        page = json_loadb((const char *)reply->admin->response.data, reply->admin->response.len, 0,
                          NULL);
    else
        note_failure(call, reply);
    if (page == NULL || !add_page(call, page))
        (void)json_object_del(call->responses, call->address);
    json_decref(page);
}

static void on_closed(void *arg)
{
    --*((struct cert_call *)arg)->n_pending;
}

static void start(struct cert_call *call, struct tls_context *tls, const char *request)
{
    struct cli *cli = call->owner->cli;
    char agent[VERSION_AGENT_BYTES];
    const struct client_config config = {.loop = &cli->loop,
                                         .tls = tls,
                                         .addresses = call->address,
                                         .agent = version_agent("holdfast", agent),
                                         .pinned = true};
    if (client_new(&config, &call->client) < 0)
        call->client = NULL;
    else
        (void)send_request(call, request);
}

static void run_until_done(struct cli *cli, const unsigned *n_pending)
{
    while (*n_pending > 0)
        (void)uv_run(&cli->loop, UV_RUN_ONCE);
}

/* Skip the addresses that failed and belong to no member.  After a CA rotation, each request to a
 * removed node that is still running would otherwise last until its timeout. */
static void skip_failed_non_members(struct cert_client *c, json_t *responses)
{
    const json_t *members =
        json_object_get(json_object_get(responses, cert_newest(responses)), "members");
    const char *address;
    json_t *value;
    json_object_foreach(c->nodes, address, value) {
        bool is_needed = members == NULL || json_object_get(responses, address) != NULL;
        for (size_t i = 0; i < json_array_size(members); i++)
            is_needed |= strcmp(cert_string(json_array_get(members, i), "client"), address) == 0;
        if (!is_needed)
            json_set_bool(c->unreachable, address, true);
    }
}

json_t *
cert_request(struct cert_client *c, const char *only, const char *action, json_int_t generation)
{
    struct cert_call calls[NODES_MAX];
    struct tls_context *tls = NULL;
    json_t *responses = json_object(), *value;
    const char *address;
    char *message = NULL;
    unsigned n = 0, n_pending = 0;
    if (tls_context_load(c->dir, &tls, &message) < 0) {
        (void)snprintf(c->error, sizeof c->error, "%s", message);
        c->code = EXIT_REFUSED;
        free(message);
        return responses;
    }
    char *request =
        xasprintf("{\"action\":\"%s\",\"generation\":%lld}", action, (long long)generation);
    uv_update_time(&c->cli->loop);
    json_object_foreach(c->nodes, address, value) {
        if ((only != NULL && strcmp(only, address) != 0) ||
            json_object_get(c->unreachable, address) != NULL)
            continue;
        calls[n] = (struct cert_call){c, address, NULL, responses, &n_pending, 0};
        start(&calls[n++], tls, request);
    }
    run_until_done(c->cli, &n_pending);
    for (unsigned i = 0; i < n; i++) {
        if (calls[i].client == NULL)
            continue;
        n_pending++;
        client_close(calls[i].client, 0, on_closed, &calls[i]);
    }
    run_until_done(c->cli, &n_pending);
    if (only == NULL) {
        json_t *all = responses;
        responses = cert_origin_select(c, all);
        skip_failed_non_members(c, responses);
        json_decref(all);
    }
    json_object_foreach(responses, address, value) {
        add_members(c, value);
    }
    tls_context_unref(tls);
    free(request);
    return responses;
}

const char *cert_newest(json_t *responses)
{
    const char *address, *newest = NULL;
    json_t *response;
    json_int_t highest = -1;
    bool is_stale = false;
    json_object_foreach(responses, address, response) {
        json_int_t generation = cert_integer(response, "generation");
        /* A stale node renews nothing, so any other node with the same CA is a better choice. */
        if (generation > highest || (generation == highest && is_stale)) {
            highest = generation;
            is_stale = json_is_true(json_object_get(response, "stale"));
            newest = address;
        }
    }
    return newest;
}
