/* Tests the client library with silent or failing DNS servers and unreachable addresses.  The test
 * supplies its own resolver and uses only local addresses. */
#include "tests/unit/raftstore/client/client_harness.h"

#include <arpa/inet.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "raftstore/net/resolver.h"
#include "tests/unit/support/test.h"

enum resolver_mode { ANSWERS, FAILS, IS_SILENT };

static struct {
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    enum resolver_mode mode;
    const char *addresses[3]; /* Returned in this order; NULL-terminated. */
    unsigned n_asked, n_inside;
} resolver = {.mutex = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

static int resolve(const char *host, struct resolver_result *ret)
{
    (void)host;
    (void)pthread_mutex_lock(&resolver.mutex);
    resolver.n_asked++;
    resolver.n_inside++;
    while (resolver.mode == IS_SILENT)
        (void)pthread_cond_wait(&resolver.changed, &resolver.mutex);
    bool fails = resolver.mode == FAILS;
    for (unsigned i = 0; !fails && i < 3 && resolver.addresses[i] != NULL; i++)
        (void)uv_ip4_addr(resolver.addresses[i], 0, &ret->list[ret->n++].v4);
    resolver.n_inside--;
    (void)pthread_cond_broadcast(&resolver.changed);
    (void)pthread_mutex_unlock(&resolver.mutex);
    return fails ? UV_EAI_AGAIN : 0;
}

static void resolver_set(enum resolver_mode mode)
{
    (void)pthread_mutex_lock(&resolver.mutex);
    resolver.mode = mode;
    (void)pthread_cond_broadcast(&resolver.changed);
    (void)pthread_mutex_unlock(&resolver.mutex);
}

static unsigned resolver_asked(void)
{
    (void)pthread_mutex_lock(&resolver.mutex);
    unsigned n = resolver.n_asked;
    (void)pthread_mutex_unlock(&resolver.mutex);
    return n;
}

/* Start nodes whose host names resolve to the given addresses. */
static void begin(struct harness *h, unsigned n_nodes, const char *first, const char *second)
{
    static unsigned n_names; /* Each test uses new names to avoid cached addresses. */
    resolver_set(ANSWERS);
    resolver.n_asked = 0;
    resolver.addresses[0] = first;
    resolver.addresses[1] = second;
    resolver_set_backend(resolve);
    harness_init(h, n_nodes);
    for (unsigned i = 0; i < n_nodes; i++) {
        char port[8];
        (void)snprintf(port, sizeof port, "%s", strchr(h->nodes[i].address, ':') + 1);
        (void)snprintf(h->nodes[i].address, sizeof h->nodes[i].address, "node%u.test:%s", n_names++,
                       port);
    }
    harness_lead(h, 0);
}

/* Nothing may be left in the loop, whatever the resolver does. */
static void end(struct harness *h)
{
    harness_deinit(h);
    resolver_set(FAILS);
    (void)pthread_mutex_lock(&resolver.mutex);
    while (resolver.n_inside > 0)
        (void)pthread_cond_wait(&resolver.changed, &resolver.mutex);
    (void)pthread_mutex_unlock(&resolver.mutex);
}

static void acquired(struct harness *h)
{
    struct outcome o;
    harness_acquire(h, 0, 0, CLIENT_NO_TIMEOUT, &o);
    RUN_UNTIL(h, o.n == 1);
    assert_int_equal(o.status, 0);
}

static void found_again(enum resolver_mode mode)
{
    struct harness h;
    begin(&h, 1, "127.0.0.1", NULL);
    harness_client(&h, 1, 3000);
    acquired(&h);
    resolver_set(mode);
    unsigned n = resolver_asked();
    fake_node_reset(&h.nodes[0]);
    acquired(&h);
    assert_int_equal(h.nodes[0].n_connections, 2);
    assert_true(resolver_asked() > n); /* The client still queries DNS for a new address. */
    end(&h);
}

TEST(client_reconnects_while_dns_hangs)
{
    found_again(IS_SILENT);
}

TEST(client_reconnects_while_dns_fails)
{
    found_again(FAILS);
}

/* The client has never connected to the new leader, but resolved its name while DNS worked. */
TEST(client_finds_new_leader_while_dns_hangs)
{
    struct harness h;
    begin(&h, 2, "127.0.0.1", NULL);
    harness_client(&h, 3, 3000);
    acquired(&h);
    RUN_UNTIL(&h, resolver_asked() >= 2);
    resolver_set(IS_SILENT);
    h.nodes[0].down = true;
    fake_node_reset(&h.nodes[0]);
    harness_lead(&h, 1);
    acquired(&h);
    assert_int_equal(client_info(h.client).leader_id, 2);
    end(&h);
}

TEST(client_waits_for_a_slow_dns_response)
{
    struct harness h;
    struct outcome o;
    begin(&h, 1, "127.0.0.1", NULL);
    resolver_set(IS_SILENT);
    harness_client_with(&h, 1,
                        (struct client_config){.session_ttl_ms = 3000, .connect_timeout_ms = 20});
    harness_acquire(&h, 0, 0, CLIENT_NO_TIMEOUT, &o);
    harness_run_ms(&h, 100); /* Several times the limit for connecting. */
    assert_int_equal(o.n, 0);
    resolver_set(ANSWERS);
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.status, 0);
    assert_int_equal(resolver_asked(), 1);
    end(&h);
}

TEST(client_can_close_while_dns_hangs)
{
    struct harness h;
    struct outcome o;
    begin(&h, 1, "127.0.0.1", NULL);
    resolver_set(IS_SILENT);
    harness_client(&h, 1, 3000);
    harness_acquire(&h, 0, 0, 50, &o);
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.status, -ETIMEDOUT);
    end(&h);
}

/* The error must blame the DNS server, not the node. */
TEST(error_message_names_dns_as_the_cause)
{
    struct harness h;
    char why[CLIENT_REASON_BYTES], pending[CLIENT_REASON_BYTES];
    begin(&h, 1, "127.0.0.1", NULL);
    resolver_set(IS_SILENT);
    harness_client(&h, 1, 3000);
    RUN_UNTIL(&h, resolver_asked() == 1);
    client_reason(h.client, why, sizeof why);
    assert_non_null(strstr(why, "resolve"));
    memcpy(pending, why, sizeof pending);
    assert_string_equal(client_info(h.client).error, why);
    resolver_set(FAILS);
    RUN_UNTIL(&h, (client_reason(h.client, why, sizeof why), strcmp(why, pending) != 0));
    assert_non_null(strstr(why, "resolve")); /* A failed lookup has its own message. */
    resolver_set(ANSWERS);
    acquired(&h);
    client_reason(h.client, why, sizeof why);
    assert_string_equal(why, "");
    end(&h);
}

/* A socket that never responds, on the node's port at another address. With `hole`, its backlog
 * is full, so the kernel drops connection attempts. */
struct silent {
    int listener;
    int fillers[8];
};

static struct silent silent_start(const struct harness *h, const char *host, bool hole)
{
    struct silent s;
    struct sockaddr_in to;
    assert_int_equal(
        uv_ip4_addr(host, (int)strtol(strchr(h->nodes[0].address, ':') + 1, NULL, 10), &to), 0);
    s.listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(s.listener, (struct sockaddr *)&to, sizeof to), 0);
    assert_int_equal(listen(s.listener, hole ? 0 : 16), 0);
    for (unsigned i = 0; i < 8; i++) {
        s.fillers[i] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
        if (hole)
            (void)connect(s.fillers[i], (struct sockaddr *)&to, sizeof to);
    }
    socklen_t size = sizeof to;
    assert_true(!hole || getpeername(s.fillers[7], (struct sockaddr *)&to, &size) < 0);
    return s;
}

static void silent_end(const struct silent *s)
{
    (void)close(s->listener);
    for (unsigned i = 0; i < 8; i++)
        (void)close(s->fillers[i]);
}

static void next_address_is_used(bool hole, uint64_t timeout_ms)
{
    struct harness h;
    begin(&h, 1, "127.0.0.2", "127.0.0.1");
    struct silent s = silent_start(&h, "127.0.0.2", hole);
    harness_client_with(
        &h, 1, (struct client_config){.session_ttl_ms = 3000, .connect_timeout_ms = timeout_ms});
    acquired(&h);
    assert_int_equal(h.nodes[0].n_connections, 1);
    end(&h);
    silent_end(&s);
}

/* The connect timeout is much longer than the test waits. */
TEST(next_address_is_tried_when_packets_are_dropped)
{
    next_address_is_used(true, 3600000);
}

TEST(next_address_is_tried_when_server_does_not_respond)
{
    next_address_is_used(false, 100);
}

TEST(next_address_is_tried_when_connection_is_refused)
{
    struct harness h;
    begin(&h, 1, "127.0.0.2", "127.0.0.1");
    harness_client(&h, 1, 3000);
    acquired(&h);
    end(&h);
}
