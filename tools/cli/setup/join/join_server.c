/* `holdfast cluster serve`: the network server for join requests, which join_request.h decides.
 *
 * Each connection gets a short-lived child process, so a slow or malicious client cannot stall or
 * crash the server.  At most CHILDREN_MAX run concurrently; further connections wait in the listen
 * backlog. */
#include "tools/cli/core/probe.h"
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/cert/identities.h"
#include "tools/cli/setup/join/invite.h"
#include "tools/cli/setup/join/join.h"
#include "tools/cli/setup/join/join_request.h"
#include "tools/cli/setup/members.h"
#include "tools/cli/setup/setup.h"

#include "raftstore/auth/login.h"
#include "raftstore/base/json_set.h"
#include "raftstore/base/log.h"
#include "raftstore/base/notify.h"
#include "raftstore/base/text_file.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define CHILDREN_MAX 16u
#define BACKLOG      64
#define POLL_MS      1000
#define REQUEST_MS   10000
#define RESPONSE_MS  5000
#define V4_IN_V6     "::ffff:"
#define MEMBERS_MS   10000
#define PROBES_MAX   2u
#define ALL_S        60 /* Hard time limit for a child process. */
#define REFUSED_S    1  /* Delay before a rejection, to limit guessing and log flooding. */

#define SHARED_BYTES_MAX (1024u * 1024u)

/* ---- Handling one connection ----------------------------------------------------------------- */

/* Read the policy and the certificate revocation list.  Each node authorizes clients independently,
 * so all nodes need the same copies.
 *
 * Return: NULL with *ret_message set on failure. */
static json_t *read_shared(void *arg, char **ret_message)
{
    const struct host_node *node = arg;
    char *list = xasprintf("%s/ca.crl", node->tls);
    const char *const files[][2] = {{"revoked", access(list, F_OK) == 0 ? list : NULL},
                                    {"policy", node->policy}};
    json_t *shared = json_object();
    for (unsigned i = 0; i < 2 && shared != NULL; i++) {
        struct buf text = BUF_INIT;
        if (files[i][1] != NULL && text_file_read(files[i][1], SHARED_BYTES_MAX, &text) == 0) {
            json_set(shared, files[i][0], json_stringn((const char *)text.data, text.size));
        } else if (files[i][1] != NULL) {
            *ret_message =
                xasprintf("the inviting host cannot read %s, which all nodes need", files[i][1]);
            json_decref(shared);
            shared = NULL;
        }
        buf_deinit(&text);
    }
    free(list);
    if (shared == NULL || !host_has_option("--policy"))
        return shared;
    *ret_message = xstrdup("the inviting node has its policy in " HOST_NODE_OPTIONS
                           ": set it in " HOST_NODE_CONF
                           " on that host so that new nodes receive it, then retry");
    json_decref(shared);
    return NULL;
}

static json_t *query_members(void *arg, char **ret_message)
{
    const struct host_node *node = arg;
    struct cli cli = {
        .timeout_ms = MEMBERS_MS, .cluster = xstrdup(node->clients), .tls_dir = node->tls};
    struct members all = {0};
    json_t *list = NULL;
    int status = uv_loop_init(&cli.loop);
    free(cli_fail_quietly(true));
    int code = status == 0 ? cli_connect(&cli, false) : EXIT_UNAVAILABLE;
    status = code == EXIT_DONE ? members_get(&cli, &all) : -ETIMEDOUT;
    if (status == 0)
        list = json_array();
    for (unsigned i = 0; i < all.n && list != NULL; i++)
        (void)json_array_append_new(
            list, json_pack("{s:I, s:s, s:s}", "id", (json_int_t)all.list[i].id, "raft",
                            all.list[i].raft, "client", all.list[i].client));
    if (list == NULL)
        *ret_message = xstrdup("the inviting host cannot reach the cluster: check 'holdfast "
                               "status' there, then retry");
    return list; /* The child process exits soon, so the client is not closed. */
}

static char *fail_registry(const struct identities *registry)
{
    return xasprintf(ADMISSION_NO_RECORD ": %s.  Check "
                                         "'holdfast status' there, then retry",
                     registry->error);
}

static json_t *query_rows(void *arg, char **ret_message)
{
    const struct host_node *node = arg;
    struct identities *registry = identities_open(node->tls, node->clients, MEMBERS_MS);
    json_t *rows;
    int rv = identities_list(registry, NULL, &rows);
    if (rv < 0)
        *ret_message = fail_registry(registry);
    /* Users are not hosts, and the "node" of their records is a serial, not a node's id. */
    for (size_t i = json_array_size(rows); i-- > 0;)
        if (login_user_of(cert_string(json_array_get(rows, i), "name")) != NULL)
            (void)json_array_remove(rows, i);
    identities_close(registry);
    return rows;
}

static char *record(void *arg, const char *action, const char *pem, uint64_t node_id)
{
    const struct host_node *node = arg;
    struct identities *registry = identities_open(node->tls, node->clients, MEMBERS_MS);
    char *why =
        identities_record(registry, action, pem, node_id) < 0 ? fail_registry(registry) : NULL;
    identities_close(registry);
    return why;
}

static bool resolves(void *arg, const char *host)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *list = NULL;
    (void)arg;
    int rv = getaddrinfo(host, NULL, &hints, &list);
    if (list != NULL)
        freeaddrinfo(list);
    return rv == 0;
}

static bool reaches(const char *address)
{
    for (unsigned i = 0; i < PROBES_MAX; i++)
        if (probe_finish(probe_address(address), NULL, NULL) == PROBE_FINE)
            return true;
    return false;
}

static void handle_join(int fd, const char *from)
{
    struct host_node node; /* Reread for each join, because a policy may have been added. */
    if (host_read_node(&node) < 0)
        return;
    struct admission admission = {.dir = HOST_CA_DIR,
                                  .now_s = (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S),
                                  .members = query_members,
                                  .shared = read_shared,
                                  .resolves = resolves,
                                  .reaches = reaches,
                                  .rows = query_rows,
                                  .record = record,
                                  .arg = &node};
    struct buf request = BUF_INIT;
    struct exchange *x;
    char *message = NULL, *log_fields = NULL, *new_node = NULL;
    if (exchange_accept(fd, node.tls, HOST_CA_DIR "/ca.crt", REQUEST_MS, &x, &request, &message) <
        0) {
        (void)sleep(REFUSED_S);
        LOG_WARN("invalid join request", "from=%s why=%s", from, log_quote(bytes_str(message)));
        return;
    }
    json_t *reply = join_request_respond(&admission, buf_bytes(&request), &log_fields, &new_node);
    bool refused = json_object_get(reply, "error") != NULL;
    if (refused)
        (void)sleep(REFUSED_S);
    char *text = json_dumps(reply, JSON_COMPACT);
    int rv = exchange_respond(x, bytes_str(text), RESPONSE_MS);
    if (refused)
        LOG_WARN("join refused", "from=%s %s", from, log_fields);
    else
        LOG_INFO("host joined", "from=%s %s answered=%s", from, log_fields, rv == 0 ? "yes" : "no");
    if (new_node != NULL)
        host_mount_add_node(new_node); /* For the next start of this host's mount. */
}

/* ---- Accepting connections ------------------------------------------------------------------- */

/* Listen on all addresses, because the server cannot know which one the joining hosts use. */
int join_listen(uint16_t port)
{
    struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
    struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(port)};
    int on = 1, off = 0, fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool has_v6 = fd >= 0 && setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off) == 0;
    if (!has_v6) {
        if (fd >= 0)
            (void)close(fd);
        fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    }
    if (fd < 0)
        return -errno;
    int rv = setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (rv == 0)
        rv = has_v6 ? bind(fd, (const struct sockaddr *)&v6, sizeof v6)
                    : bind(fd, (const struct sockaddr *)&v4, sizeof v4);
    if (rv == 0)
        rv = listen(fd, BACKLOG);
    if (rv == 0)
        return fd;
    rv = -errno;
    (void)close(fd);
    return rv;
}

static void accept_one(int listener, unsigned *n_children)
{
    struct sockaddr_storage address;
    socklen_t size = sizeof address;
    char from[INET6_ADDRSTRLEN + 1] = "?";
    int fd = accept4(listener, (struct sockaddr *)&address, &size, SOCK_CLOEXEC);
    if (fd < 0)
        return; /* The client is gone or descriptors ran out; the next poll retries. */
    (void)getnameinfo((const struct sockaddr *)&address, size, from, sizeof from, NULL, 0,
                      NI_NUMERICHOST);
    bool is_v4 = strncmp(from, V4_IN_V6, strlen(V4_IN_V6)) == 0;
    pid_t pid = fork();
    if (pid == 0) {
        (void)close(listener);
        (void)alarm(ALL_S);
        handle_join(fd, from + (is_v4 ? strlen(V4_IN_V6) : 0));
        _exit(0);
    }
    if (pid > 0)
        ++*n_children;
    (void)close(fd);
}

/* Return true if an unexpired join token exists.  A token with no uses left counts too, because a
 * host that used it may retry its join. */
static bool is_wanted(void)
{
    struct invitation all[INVITATIONS_MAX];
    char *dir = admission_invitations(HOST_CA_DIR);
    unsigned n = invitation_list(dir, (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S), all);
    free(dir);
    return n > 0;
}

static volatile sig_atomic_t stopped;

static void on_signal(int number)
{
    (void)number;
    stopped = 1;
}

static void serve(int listener)
{
    unsigned n_children = 0;
    while (stopped == 0 && (n_children > 0 || is_wanted())) {
        struct pollfd p = {.fd = listener, .events = POLLIN};
        if (n_children < CHILDREN_MAX && poll(&p, 1, POLL_MS) > 0)
            accept_one(listener, &n_children);
        else if (n_children == CHILDREN_MAX)
            (void)usleep(100000);
        while (n_children > 0 && waitpid(-1, NULL, WNOHANG) > 0)
            n_children--;
    }
}

int cli_cluster_serve(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    struct sigaction action = {.sa_handler = on_signal};
    AUTO(host_node_deinit) struct host_node node = {0};
    struct address address;
    (void)options;
    (void)cli;
    (void)words;
    if (n != 1)
        return cli_fail(EXIT_USAGE, "cluster serve takes no arguments");
    RETURN_IF_FAILED(host_need_root("cluster serve"));
    if (host_read_node(&node) < 0)
        return cli_fail(EXIT_REFUSED, "this host has no node with certificates in " HOST_NODE_CONF);
    RETURN_IF_FAILED(invite_address(&node, &address));
    int listener = join_listen(address.port);
    if (listener < 0)
        return cli_fail(EXIT_REFUSED, "cannot listen on port %u: %s", address.port,
                        strerror(-listener));
    (void)sigaction(SIGTERM, &action, NULL);
    (void)sigaction(SIGINT, &action, NULL);
    LOG_INFO("accepting joins", "port=%u", address.port);
    notify_systemd("READY=1");
    serve(listener);
    LOG_INFO("no longer accepting joins", "why=%s", stopped != 0 ? "stopped" : "no-word-is-good");
    (void)close(listener);
    return EXIT_DONE;
}
