/* Tests fetching key sets from files and over a real socket, with retries and OpenID discovery. */

#include "tests/unit/support/support.h"
#include "tests/unit/support/test.h"
#include "tools/gateway/token/jwks_retry.h"
#include "tools/gateway/token/jwks_source.h"
#include "tools/gateway/token/openid.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

/* RFC 8037, A.2; RFC 7515, A.3. */
#define OKP_KEY                                                                                    \
    "\"kty\":\"OKP\",\"crv\":\"Ed25519\",\"x\":\"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo\""
#define EC_KEY                                                                                     \
    "\"kty\":\"EC\",\"crv\":\"P-256\",\"x\":\"f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU\","      \
    "\"y\":\"x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0\""
#define ONE_KEY  "{\"keys\":[{" OKP_KEY "}]}"
#define TWO_KEYS "{\"keys\":[{" OKP_KEY "},{" EC_KEY "}]}"
#define NO_KEYS  "{\"keys\":[]}"
#define UNUSABLE                                                                                   \
    "{\"keys\":[{\"kid\":\"a\",\"kty\":\"oct\"},{\"kty\":\"X\"},{\"kty\":\"X\"},{\"kid\":\"d\"}]}"

TEST(test_key_set_locations_are_validated)
{
    static const struct {
        const char *location;
        bool fine;
        bool fine_with_token;
    } cases[] = {
        {"/etc/keys.json", true, false},
        {"keys.json", true, false},
        {"", false, false},
        {"https://issuer.example/jwks", true, true},
        {"HTTPS://issuer.example/jwks", true, true},
        {"https://me:s3cret@issuer.example/jwks", true, false},
        {"http://127.0.0.1:8080/jwks", true, true},
        {"http://127.1.2.3/jwks", true, true},
        {"http://[::1]:80/jwks", true, true},
        {"http://localhost/jwks", true, true},
        {"http://issuer.example/jwks", false, false},
        {"http://127.0.0.1.evil.example/", false, false},
        {"http://127.0.0.1@evil.example/", false, false},
        {"http://localhost.evil.example/", false, false},
        {"ftp://127.0.0.1/jwks", false, false},
        {"file:///etc/keys.json", false, false},
        {"https://", false, false},
        {"://x", false, false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *sentence = NULL;
        struct jwks_place place = {.location = cases[i].location};
        if ((jwks_place_check(&place, &sentence) == 0) != cases[i].fine)
            fail_msg("%s: %s", cases[i].location, sentence);
        place.token_file = "/etc/token";
        if ((jwks_place_check(&place, &sentence) == 0) != cases[i].fine_with_token)
            fail_msg("%s with a token: %s", cases[i].location, sentence);
    }
}

TEST(test_discovery_document_is_parsed)
{
    static const struct {
        const char *document;
        int result;
        const char *want; /* The URL, or part of the error message. */
    } cases[] = {
        {"{\"issuer\":\"https://a/\",\"jwks_uri\":\"https://b/k\",\"x\":1}", 0, "https://b/k"},
        {"{\"issuer\":\"https://a\",\"jwks_uri\":\"https://b/k\"}", -EINVAL, "'https://a'"},
        {"{\"jwks_uri\":\"https://b/k\"}", -EINVAL, "jwks_uri"},
        {"{\"issuer\":\"https://a/\",\"jwks_uri\":[\"https://b/k\"]}", -EINVAL, "jwks_uri"},
        {"{\"issuer\":\"https://a/\"}", -ENOENT, NULL},
        {ONE_KEY, -ENOENT, NULL},
        {"<html>", -ENOENT, NULL},
    };
    static const char *const urls[][2] = {
        {"https://a", "https://a/.well-known/openid-configuration"},
        {"https://a/", "https://a/.well-known/openid-configuration"},
        {"https://a/realms/b//", "https://a/realms/b/.well-known/openid-configuration"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char *url = NULL;
        char *sentence = NULL;
        assert_int_equal(
            openid_keys_url(bytes_str(cases[i].document), "https://a/", &url, &sentence),
            cases[i].result);
        if (cases[i].result == 0)
            assert_string_equal(url, cases[i].want);
        if (cases[i].result == -EINVAL && strstr(sentence, cases[i].want) == NULL)
            fail_msg("%s: %s", cases[i].document, sentence);
        free(url);
        free(sentence);
    }
    for (size_t i = 0; i < sizeof urls / sizeof urls[0]; i++) {
        char *url = openid_configuration_url(urls[i][0]);
        assert_string_equal(url, urls[i][1]);
        free(url);
    }
    assert_null(openid_configuration_url("accounts.example"));
}

TEST(test_retry_delay_backs_off)
{
    static const struct {
        unsigned n_failures;
        bool has_keys;
        uint64_t retry_after_s;
        uint64_t from_s; /* Jitter adds up to 50%, capped at one minute. */
    } cases[] = {
        {1, true, 0, 10},       {2, true, 0, 20},          {3, true, 0, 40},
        {4, true, 0, 60},       {UINT32_MAX, true, 0, 60}, {1, false, 0, 10},
        {2, false, 0, 20},      {9, false, 0, 20},         {1, true, 5, 10},
        {1, true, 11, 11},      {5, true, 100, 100},       {5, false, 100, 100},
        {1, false, 3600, 3600}, {1, true, 86400, 3600},    {9, true, UINT64_MAX, 3600},
    };
    struct random random = {1};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        uint64_t from_ms = cases[i].from_s * 1000;
        uint64_t to_ms = from_ms + (from_ms / 2 < 60000 ? from_ms / 2 : 60000);
        uint64_t least = UINT64_MAX, most = 0;
        for (int k = 0; k < 1000; k++) {
            uint64_t ms = jwks_retry_ms(10000, cases[i].n_failures, cases[i].has_keys,
                                        cases[i].retry_after_s, &random);
            least = ms < least ? ms : least;
            most = ms > most ? ms : most;
        }
        assert_uint_in_range(least, from_ms, from_ms + (to_ms - from_ms) / 10);
        assert_uint_in_range(most, to_ms - (to_ms - from_ms) / 10, to_ms);
    }
}

/* ---- Sources: a file, and a test server on the same loop ----------------------------------- */

struct rig {
    uv_loop_t loop;
    struct jwks_source *source;
    struct jwks_source_config config;
    struct auth_waiter waiter;
    int n_woken;
    bool closed;
    char file[64];
    char token_file[64];
    /* The server. */
    uv_tcp_t listener;
    char url[80];
    int n_requests;
    char request[4096]; /* The last request. */
    const char *head;   /* The rest of the status line, and extra headers. */
    const char *body;   /* NULL: the server never responds. */
};

static uint64_t fake_ns;
static uint64_t fake_mono_ns(const struct clock *c)
{
    (void)c;
    return fake_ns;
}
static const struct clock fake_clock = {.mono_ns = fake_mono_ns};

static void write_file(const char *path, const char *text)
{
    char new[80];
    (void)snprintf(new, sizeof new, "%s.new", path);
    FILE *f = fopen(new, "w");
    assert_non_null(f);
    assert_true(fputs(text, f) >= 0);
    assert_int_equal(fclose(f), 0);
    assert_int_equal(rename(new, path), 0);
}

static void on_woken(struct auth_waiter *waiter)
{
    struct rig *rig = (struct rig *)((char *)waiter - offsetof(struct rig, waiter));
    rig->n_woken++;
}

static void on_closed(void *arg)
{
    ((struct rig *)arg)->closed = true;
}

static void rig_open(struct rig *rig)
{
    fake_ns = 1000 * NS_PER_S;
    assert_int_equal(uv_loop_init(&rig->loop), 0);
    rig->waiter.fn = on_woken;
    (void)snprintf(rig->file, sizeof rig->file, "/tmp/holdfast-keys-%d", (int)getpid());
    (void)snprintf(rig->token_file, sizeof rig->token_file, "/tmp/holdfast-token-%d",
                   (int)getpid());
    rig->config = (struct jwks_source_config){.place = {.location = rig->file},
                                              .refresh_ms = 3600000,
                                              .refetch_min_ms = 5000,
                                              .stale_max_ms = 60000,
                                              .clock = &fake_clock};
}

static void rig_close(struct rig *rig)
{
    if (rig->source != NULL) {
        jwks_source_close(rig->source, on_closed, rig);
        while (!rig->closed)
            (void)uv_run(&rig->loop, UV_RUN_ONCE);
    }
    (void)uv_run(&rig->loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&rig->loop), 0);
    unlink(rig->file);
    unlink(rig->token_file);
}

static void open_source(struct rig *rig)
{
    char *sentence = NULL;
    if (jwks_source_open(&rig->loop, &rig->config, &rig->source, &sentence) < 0)
        fail_msg("%s", sentence);
}

/* Request a fetch and wait for it.  Return: false if it is too early for another fetch. */
static bool refetch(struct rig *rig)
{
    int n_woken = rig->n_woken;
    if (!jwks_source_refetch(rig->source, &rig->waiter))
        return false;
    while (rig->n_woken == n_woken)
        (void)uv_run(&rig->loop, UV_RUN_ONCE);
    return true;
}

/* Return the number of usable keys. */
static size_t n_keys(const struct rig *rig)
{
    const struct jwks *keys = jwks_source_keys(rig->source);
    return keys != NULL ? jwks_n_usable(keys) : 0;
}

static void check_explained(const struct rig *rig, const char *want)
{
    struct buf out = BUF_INIT;
    jwks_source_explain(rig->source, &out);
    buf_add(&out, "", 1);
    assert_keywords((const char *)out.data, want);
    buf_deinit(&out);
}

TEST(test_keys_are_loaded_from_a_file)
{
    struct rig rig = {0};
    char *sentence = NULL;
    rig_open(&rig);
    assert_int_equal(jwks_source_open(&rig.loop, &rig.config, &rig.source, &sentence), -EINVAL);
    assert_non_null(strstr(sentence, "No such file"));
    free(sentence);
    write_file(rig.file, "{\"keys\":");
    assert_int_equal(jwks_source_open(&rig.loop, &rig.config, &rig.source, &sentence), -EINVAL);
    assert_non_null(strstr(sentence, "JSON"));
    free(sentence);
    /* Some editors add a byte order mark and CRLF. */
    write_file(rig.file, "\xef\xbb\xbf" ONE_KEY "\r\n");
    open_source(&rig);
    assert_int_equal(n_keys(&rig), 1);
    uint64_t generation = jwks_source_generation(rig.source);

    /* A fetch starts immediately, but only once per interval. */
    assert_true(refetch(&rig));
    assert_false(refetch(&rig));
    write_file(rig.file, TWO_KEYS);
    fake_ns += 4999 * NS_PER_MS;
    assert_false(refetch(&rig));
    fake_ns += NS_PER_MS;
    assert_true(refetch(&rig));
    assert_int_equal(n_keys(&rig), 2);
    assert_int_equal(jwks_source_generation(rig.source), generation + 1);
    assert_false(refetch(&rig));

    /* Identical keys do not count as a change. */
    fake_ns += 5000 * NS_PER_MS;
    assert_true(refetch(&rig));
    assert_int_equal(jwks_source_generation(rig.source), generation + 1);

    /* A corrupt document is ignored until the last valid one expires. */
    write_file(rig.file, "{\"keys\":[{" OKP_KEY ",\"d\":\"AA\"}]}");
    fake_ns += 60000 * NS_PER_MS;
    assert_true(refetch(&rig));
    assert_int_equal(n_keys(&rig), 2);
    fake_ns += NS_PER_MS;
    assert_null(jwks_source_keys(rig.source));
    assert_false(refetch(&rig));
    check_explained(&rig, "old|private");

    /* A reload ignores the minimum interval. */
    write_file(rig.file, ONE_KEY);
    jwks_source_reload(rig.source);
    assert_true(refetch(&rig)); /* Waits for the fetch in flight. */
    assert_int_equal(n_keys(&rig), 1);

    /* A canceled waiter is not called.  Closing the source calls the remaining waiter. */
    fake_ns += 5000 * NS_PER_MS;
    assert_true(jwks_source_refetch(rig.source, &rig.waiter));
    auth_waiter_cancel(&rig.waiter);
    auth_waiter_cancel(&rig.waiter);
    int n_woken = rig.n_woken;
    fake_ns += 5000 * NS_PER_MS;
    assert_true(jwks_source_refetch(rig.source, &rig.waiter));
    rig_close(&rig);
    assert_int_equal(rig.n_woken, n_woken + 1);
}

/* A set without a usable key replaces the previous set, because it may be a revocation. */
TEST(test_empty_key_set_revokes_all_keys)
{
    struct rig rig = {0};
    rig_open(&rig);
    write_file(rig.file, NO_KEYS);
    open_source(&rig);
    assert_null(jwks_source_keys(rig.source));
    check_explained(&rig, "empty");
    assert_int_equal(jwks_source_next_s(rig.source), 5);
    static const struct {
        const char *text;
        size_t n_keys;
    } steps[] = {{ONE_KEY, 1}, {NO_KEYS, 0}, {NO_KEYS, 0}, {TWO_KEYS, 2}, {UNUSABLE, 0}};
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        write_file(rig.file, steps[i].text);
        fake_ns += 5000 * NS_PER_MS;
        assert_true(refetch(&rig));
        assert_int_equal(n_keys(&rig), steps[i].n_keys);
        assert_int_equal(jwks_source_next_s(rig.source), steps[i].n_keys > 0 ? 3600 : 5);
    }
    check_explained(&rig, " a (|secret");
    check_explained(&rig, "secret| 2 (");
    check_explained(&rig, " 2 (| 1 ");
    rig_close(&rig);
}

TEST(test_keys_are_refreshed)
{
    struct rig rig = {0};
    rig_open(&rig);
    rig.config.refresh_ms = 10;
    rig.config.clock = clock_system();
    write_file(rig.file, ONE_KEY);
    open_source(&rig);
    write_file(rig.file, TWO_KEYS);
    while (n_keys(&rig) != 2)
        (void)uv_run(&rig.loop, UV_RUN_ONCE);
    rig_close(&rig);
}

static void on_alloc(uv_handle_t *handle, size_t size, uv_buf_t *ret)
{
    (void)handle;
    *ret = uv_buf_init(malloc(size), (unsigned)size);
}

static void on_stream_closed(uv_handle_t *handle)
{
    free(handle);
}

static void on_written(uv_write_t *write, int status)
{
    (void)status;
    if (!uv_is_closing((uv_handle_t *)write->handle))
        uv_close((uv_handle_t *)write->handle, on_stream_closed);
    free(write->data);
    free(write);
}

/* Send the same response to every request. */
static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    struct rig *rig = stream->data;
    if (n > 0)
        (void)snprintf(rig->request, sizeof rig->request, "%.*s", (int)n, buf->base);
    free(buf->base);
    if (n < 0) {
        if (!uv_is_closing((uv_handle_t *)stream))
            uv_close((uv_handle_t *)stream, on_stream_closed);
        return;
    }
    rig->n_requests++;
    if (rig->body == NULL)
        return;
    struct buf answer = BUF_INIT;
    buf_printf(&answer, "HTTP/1.1 %s\r\nContent-Length: %zu\r\nConnection: close\r\n\r\n%s",
               rig->head, strlen(rig->body), rig->body);
    uv_buf_t out = uv_buf_init((char *)answer.data, (unsigned)answer.size);
    uv_write_t *write = xcalloc(1, sizeof *write);
    write->data = answer.data;
    assert_int_equal(uv_write(write, stream, &out, 1, on_written), 0);
}

static void on_connection(uv_stream_t *listener, int status)
{
    uv_tcp_t *stream = xcalloc(1, sizeof *stream);
    assert_int_equal(status, 0);
    stream->data = listener->data;
    assert_int_equal(uv_tcp_init(listener->loop, stream), 0);
    assert_int_equal(uv_accept(listener, (uv_stream_t *)stream), 0);
    assert_int_equal(uv_read_start((uv_stream_t *)stream, on_alloc, on_read), 0);
}

/* @user: "" or "user:password@". */
static void serve(struct rig *rig, const char *user)
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int size = sizeof a;
    assert_int_equal(uv_tcp_init(&rig->loop, &rig->listener), 0);
    rig->listener.data = rig;
    assert_int_equal(uv_tcp_bind(&rig->listener, (const struct sockaddr *)&a, 0), 0);
    assert_int_equal(uv_listen((uv_stream_t *)&rig->listener, 16, on_connection), 0);
    assert_int_equal(uv_tcp_getsockname(&rig->listener, (struct sockaddr *)&a, &size), 0);
    (void)snprintf(rig->url, sizeof rig->url, "http://%s127.0.0.1:%d/jwks", user,
                   ntohs(a.sin_port));
    rig->config.place.location = rig->url;
    rig->config.stale_max_ms = 0;
    /* The server is on the same loop, which does not run yet: the first fetch fails, but a server
     * that comes later is found. */
    rig->config.timeout_ms = 200;
    open_source(rig);
    assert_null(jwks_source_keys(rig->source));
    check_explained(rig, "keys");
    rig->config.timeout_ms = 0;
}

/* Check that no fetch starts before the retry delay has passed, then fetch. */
static void next_fetch(struct rig *rig)
{
    uint64_t wait_s = jwks_source_next_s(rig->source);
    fake_ns += (wait_s - 1) * NS_PER_S;
    assert_false(refetch(rig));
    fake_ns += NS_PER_S;
    assert_true(refetch(rig));
}

static void fetch_keys(struct rig *rig)
{
    next_fetch(rig);
    assert_non_null(jwks_source_keys(rig->source));
}

TEST(test_keys_are_fetched_from_a_url)
{
    struct rig rig = {.head = "200 OK", .body = ONE_KEY};
    rig_open(&rig);
    serve(&rig, "");
    assert_uint_in_range(jwks_source_next_s(rig.source), 5, 8);
    fetch_keys(&rig);
    assert_int_equal(jwks_source_next_s(rig.source), 3600);
    assert_null(strstr(rig.request, "Authorization"));

    /* A response without a key set changes nothing. */
    static const char *const bad[] = {"404 No", "204 No Content",
                                      "302 Found\r\nLocation: http://127.0.0.1:1/x"};
    rig.body = NO_KEYS;
    rig.head = "500 Oops";
    fake_ns += 5000 * NS_PER_MS;
    assert_true(refetch(&rig));
    assert_int_equal(n_keys(&rig), 1);
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        rig.head = bad[i];
        next_fetch(&rig);
        assert_int_equal(n_keys(&rig), 1);
    }
    rig.head = "200 OK";
    rig.body = "<!doctype html><title>We are back soon</title>";
    next_fetch(&rig);
    assert_int_equal(n_keys(&rig), 1);
    /* An oversized document is rejected. */
    char *huge = xcalloc(1, JWKS_BYTES_MAX + 100);
    memset(huge, ' ', JWKS_BYTES_MAX + 99);
    rig.body = huge;
    next_fetch(&rig);
    assert_int_equal(n_keys(&rig), 1);
    /* A fetch from a silent server is aborted by the timeout, or by closing the source. */
    rig.body = NULL;
    next_fetch(&rig);
    assert_int_equal(n_keys(&rig), 1);
    uv_close((uv_handle_t *)&rig.listener, NULL);
    fake_ns += jwks_source_next_s(rig.source) * NS_PER_S;
    assert_true(jwks_source_refetch(rig.source, &rig.waiter));
    rig_close(&rig);
    free(huge);
}

/* Even a token with an unknown key triggers no fetch before Retry-After has passed. */
TEST(test_retry_after_is_honored)
{
    struct rig rig = {.head = "200 OK", .body = ONE_KEY};
    char date[64], head[128];
    time_t tomorrow = (time_t)(clock_wall_ns(clock_system()) / NS_PER_S) + 86400;
    struct tm tm;
    rig_open(&rig);
    serve(&rig, "");
    fetch_keys(&rig);
    fake_ns += 5000 * NS_PER_MS;
    rig.head = "429 Too Many Requests\r\nRetry-After: 1000";
    assert_true(refetch(&rig));
    assert_uint_in_range(jwks_source_next_s(rig.source), 1000, 1060);
    assert_int_equal(n_keys(&rig), 1);
    assert_non_null(gmtime_r(&tomorrow, &tm));
    assert_true(strftime(date, sizeof date, "%a, %d %b %Y %H:%M:%S GMT", &tm) > 0);
    (void)snprintf(head, sizeof head, "503 Service Unavailable\r\nRetry-After: %s", date);
    rig.head = head;
    next_fetch(&rig);
    assert_uint_in_range(jwks_source_next_s(rig.source), JWKS_RETRY_AFTER_MAX_S,
                         JWKS_RETRY_AFTER_MAX_S + 60);
    /* A reload (SIGHUP) overrides Retry-After. */
    rig.head = "200 OK";
    jwks_source_reload(rig.source);
    assert_true(refetch(&rig));
    assert_int_equal(jwks_source_next_s(rig.source), 3600);
    uv_close((uv_handle_t *)&rig.listener, NULL);
    rig_close(&rig);
}

TEST(test_bearer_token_is_sent)
{
    struct rig rig = {.head = "200 OK", .body = ONE_KEY};
    rig_open(&rig);
    rig.config.place.token_file = rig.token_file;
    serve(&rig, "");
    assert_int_equal(rig.n_requests, 0);
    check_explained(&rig, "No such file");
    static const char *const none[][2] = {
        {"", "empty"}, {"\n", "empty"}, {"a b", "line"}, {"a\nHost: b\n", "line"}};
    for (size_t i = 0; i < sizeof none / sizeof none[0]; i++) {
        write_file(rig.token_file, none[i][0]);
        next_fetch(&rig);
        check_explained(&rig, none[i][1]);
    }
    assert_int_equal(rig.n_requests, 0);
    /* The token file is read for each fetch, because another program renews it. */
    write_file(rig.token_file, "first.token-1\n");
    fetch_keys(&rig);
    assert_non_null(strstr(rig.request, "\r\nAuthorization: Bearer first.token-1\r\n"));
    write_file(rig.token_file, "\xef\xbb\xbfsecond+/==\r\n");
    rig.head = "401 Unauthorized";
    fake_ns += 5000 * NS_PER_MS;
    assert_true(refetch(&rig));
    assert_non_null(strstr(rig.request, "\r\nAuthorization: Bearer second+/==\r\n"));
    uv_close((uv_handle_t *)&rig.listener, NULL);
    rig_close(&rig);
}

TEST(test_url_credentials_are_sent_as_basic_auth)
{
    struct rig rig = {.head = "403 Forbidden", .body = ONE_KEY};
    rig_open(&rig);
    serve(&rig, "me:s3%40cret@");
    next_fetch(&rig);
    /* "me:s3@cret" */
    assert_non_null(strstr(rig.request, "\r\nAuthorization: Basic bWU6czNAY3JldA==\r\n"));
    check_explained(&rig, "403|credential");
    uv_close((uv_handle_t *)&rig.listener, NULL);
    rig_close(&rig);
}

static int init(void **state)
{
    (void)state;
    jwks_fetch_init();
    return 0;
}

TEST_GROUP_FIXTURES(init, NULL);
