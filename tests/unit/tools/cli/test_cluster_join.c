/* Tests joining a cluster: the join token, the inviting host's admission rules, and the exchange
 * with a host that has no certificate yet. */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "raftstore/base/clock.h"
#include "tests/unit/support/test.h"
#include "tools/cli/setup/cert/ca.h"
#include "tools/cli/setup/join/admission.h"

static char base[64];

static int64_t now_s(void)
{
    return (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S);
}

/* ---- The join token -------------------------------------------------------------------------- */

static struct join_token a_word(void)
{
    struct join_token word = {.kind = IDENTITY_NODE, .address = {.host = "a", .port = 7101}};
    for (unsigned i = 0; i < 16; i++) {
        word.fingerprint[i] = (uint8_t)(i * 37 + 11);
        word.secret[i] = (uint8_t)(255 - i * 13);
    }
    return word;
}

TEST(join_token_round_trips)
{
    struct join_token word = a_word(), read;
    char text[JOIN_TOKEN_BYTES], other[JOIN_TOKEN_BYTES];
    assert_null(join_token_parse(join_token_format(&word, text), &read));
    assert_memory_equal(read.fingerprint, word.fingerprint, sizeof word.fingerprint);
    assert_memory_equal(read.secret, word.secret, sizeof word.secret);
    assert_int_equal(read.kind, IDENTITY_NODE);
    assert_string_equal(read.address.host, "a");
    assert_int_equal(read.address.port, 7101);

    /* As a user might type it: lowercase, no dashes, O for 0. */
    char *to = other;
    for (const char *c = text; *c != '\0'; c++)
        if (*c != '-')
            *to++ = (char)(*c == '0' && strchr(text, '/') < c ? 'o'
                           : *c >= 'A' && *c <= 'Z'           ? *c + 32
                                                              : *c);
    *to = '\0';
    assert_null(join_token_parse(other, &read));
    assert_memory_equal(read.secret, word.secret, sizeof word.secret);

    word.kind = IDENTITY_MOUNT;
    (void)snprintf(word.address.host, sizeof word.address.host, "fd00::1");
    assert_null(join_token_parse(join_token_format(&word, text), &read));
    assert_int_equal(read.kind, IDENTITY_MOUNT);
    assert_string_equal(read.address.host, "fd00::1");
}

TEST(typos_in_a_join_token_are_detected)
{
    static const char symbols[] = "0123456789ABCDEFGHJKMNPQRSTVWXYZ";
    struct join_token word = a_word(), read;
    char text[JOIN_TOKEN_BYTES], wrong[JOIN_TOKEN_BYTES + 1];
    char *begin = strchr(join_token_format(&word, text), '/') + 1;
    for (char *c = begin; *c != '\0'; c++) {
        for (unsigned i = 0; i < 32 && *c != '-'; i++) {
            char old = *c;
            *c = symbols[i];
            assert_int_equal(join_token_parse(text, &read) == NULL, symbols[i] == old);
            *c = old;
        }
        if (c[0] != '-' && c[1] != '-' && c[1] != '\0' && c[0] != c[1]) {
            (void)snprintf(wrong, sizeof wrong, "%s", text);
            wrong[c - text] = c[1];
            wrong[c - text + 1] = c[0];
            assert_non_null(join_token_parse(wrong, &read));
        }
    }
    (void)snprintf(wrong, sizeof wrong, "%s7", text);
    assert_non_null(join_token_parse(wrong, &read));
    wrong[strlen(text) - 1] = '\0';
    assert_non_null(strstr(join_token_parse(wrong, &read), "missing"));
    assert_non_null(join_token_parse(begin, &read)); /* Without its address. */
    assert_non_null(join_token_parse("", &read));
    assert_non_null(join_token_parse("a:7101/", &read));
}

/* ---- The rules ------------------------------------------------------------------------------------ */

static uint8_t secret[JOIN_SECRET_BYTES] = {1, 2, 3};

static struct invitation
invite(const char *dir, enum identity_kind kind, unsigned uses, int64_t ends_s)
{
    struct invitation one = {.kind = kind, .uses_left = uses, .ends_s = ends_s};
    char *sub = admission_invitations(dir);
    secret[0]++;
    invitation_set_name(&one, secret);
    int fd = invitation_lock(sub);
    assert_true(fd >= 0);
    assert_int_equal(invitation_save(sub, &one), 0);
    (void)close(fd);
    free(sub);
    return one;
}

static json_t *members(void *arg, char **ret_message)
{
    (void)ret_message;
    return json_incref(arg);
}

/* Return the settings that all nodes share. */
static json_t *shared(void *arg, char **ret_message)
{
    (void)arg;
    (void)ret_message;
    return json_pack("{s:s}", "policy", "{}");
}

static bool resolves(void *arg, const char *host)
{
    (void)arg;
    return strcmp(host, "nowhere") != 0;
}

/* A mock of the cluster's registry. */
static struct {
    json_t *rows;  /* NULL = the cluster has no registry. */
    json_t *rival; /* A row that another node records just before the next request. */
    bool is_down;
} registry;

static json_t *list_rows(void *arg, char **ret_message)
{
    (void)arg;
    (void)ret_message;
    return json_deep_copy(registry.rows);
}

static char *record(void *arg, const char *action, const char *pem, uint64_t node_id)
{
    (void)arg;
    (void)pem;
    (void)node_id;
    assert_non_null(registry.rows);
    assert_string_equal(action, "join");
    if (registry.rival == NULL)
        return registry.is_down ? xstrdup("no quorum") : NULL;
    assert_int_equal(json_array_append_new(registry.rows, registry.rival), 0);
    registry.rival = NULL;
    return xstrdup("the name is taken");
}

/* A machine with a key of its own. */
struct machine {
    const char *dir, *host;
    json_t *members;
    int64_t ahead_s;
};

static json_t *ask(const struct machine *m, const char *address)
{
    struct admission a = {.dir = m->dir,
                          .now_s = now_s(),
                          .members = members,
                          .shared = shared,
                          .resolves = resolves,
                          .rows = list_rows,
                          .record = record,
                          .arg = m->members};
    struct buf request = BUF_INIT;
    char hex[2 * JOIN_SECRET_BYTES + 1], *sentence = NULL, *told = NULL;
    char *key = xasprintf("%s/%s.key", base, m->host);
    assert_int_equal(ca_request(key, &request, &sentence), 0);
    for (unsigned i = 0; i < JOIN_SECRET_BYTES; i++)
        (void)snprintf(hex + 2 * i, 3, "%02x", secret[i]);
    json_t *o = json_pack("{s:i, s:s, s:s%, s:s, s:I}", "format", 1, "secret", hex, "request",
                          (char *)request.data, request.size, "host", m->host, "clock_s",
                          (json_int_t)(a.now_s + m->ahead_s));
    if (address != NULL) {
        (void)json_object_set_new(o, "raft", json_string(address));
        (void)json_object_set_new(o, "client", json_string(address));
    }
    char *text = json_dumps(o, 0);
    json_t *answer = admission_respond(&a, bytes_str(text), &told);
    assert_non_null(told);
    assert_null(strstr(told, hex)); /* The secret is not logged. */
    free(told);
    free(text);
    json_decref(o);
    buf_deinit(&request);
    free(key);
    return answer;
}

static void check_refused(const struct machine *m, const char *address, const char *why)
{
    json_t *answer = ask(m, address);
    const char *error = json_string_value(json_object_get(answer, "error"));
    if (error == NULL || strstr(error, why) == NULL)
        fail_msg("'%s' does not say '%s'", error, why);
    assert_null(json_object_get(answer, "node"));
    assert_null(json_object_get(answer, "mount"));
    json_decref(answer);
}

static json_int_t check_admitted(const struct machine *m, const char *address)
{
    json_t *answer = ask(m, address);
    const char *error = json_string_value(json_object_get(answer, "error"));
    if (error != NULL)
        fail_msg("%s", error);
    assert_non_null(json_object_get(answer, "mount"));
    assert_int_equal(json_object_get(answer, "node") != NULL, address != NULL);
    assert_int_equal(json_object_get(answer, "policy") != NULL, address != NULL);
    json_int_t id = json_integer_value(json_object_get(answer, "id"));
    json_decref(answer);
    return id;
}

static char *new_authority(const char *name)
{
    char *dir = xasprintf("%s/%s", base, name), *sentence = NULL;
    assert_int_equal(ca_create(dir, 10, &sentence), 1);
    return dir;
}

TEST(join_token_admits_only_the_intended_hosts)
{
    char *dir = new_authority("rules");
    json_t *all = json_pack("[{s:i, s:s, s:s}]", "id", 4, "raft", "a:7000", "client", "a:7100");
    struct machine b = {dir, "b", all, 0}, c = {dir, "c", all, 0}, d = {dir, "d", all, 0},
                   late = {dir, "e", all, 7200};

    (void)invite(dir, IDENTITY_NODE, 2, now_s() + 3600);
    check_refused(&b, NULL, "kind");
    check_refused(&b, "nowhere:7000", "--name");
    check_refused(&b, "127.0.0.1:7000", "--name");
    check_refused(&b, "a:7000", "member remove 4");
    check_refused(&late, "e:7000", "120 minutes");
    /* Rejected requests do not consume the token. */
    assert_int_equal(check_admitted(&b, "b:7000"), 5);
    assert_int_equal(check_admitted(&b, "b:7000"), 5); /* A retry after a lost response. */
    assert_int_equal(check_admitted(&c, "c:7000"), 6);
    check_refused(&d, "d:7000", "used");
    assert_int_equal(check_admitted(&c, "c:7000"), 6);

    (void)invite(dir, IDENTITY_MOUNT, 1, now_s() + 3600);
    check_refused(&d, "d:7000", "kind");
    struct machine twin = {dir, "b", all, 0};
    char *key = xasprintf("%s/b.key", base);
    assert_int_equal(unlink(key), 0); /* Another machine that is called b. */
    free(key);
    check_refused(&twin, NULL, "'b'");
    assert_int_equal(check_admitted(&d, NULL), 0);

    (void)invite(dir, IDENTITY_MOUNT, 1, now_s() - 1);
    check_refused(&d, NULL, "expired");
    struct invitation one = invite(dir, IDENTITY_MOUNT, 1, now_s() + 3600);
    char *sub = admission_invitations(dir);
    assert_int_equal(invitation_remove(sub, &one), 0);
    free(sub);
    check_refused(&d, NULL, "valid");
    json_decref(all);
    free(dir);
}

static json_t *rival_row(const char *name, int node_id)
{
    return json_pack("{s:s, s:s, s:s, s:i}", "name", name, "key", "00", "state", "recorded", "node",
                     node_id);
}

TEST(a_join_succeeds_only_if_the_cluster_records_it)
{
    char *dir = new_authority("registry");
    json_t *all = json_pack("[{s:i}]", "id", 1);
    struct machine b = {dir, "b", all, 0}, c = {dir, "c", all, 0};
    registry.rows = json_array();
    (void)invite(dir, IDENTITY_NODE, 1, now_s() + 3600);
    registry.is_down = true;
    check_refused(&c, "c:7000", "no quorum");
    registry.is_down = false;
    registry.rival = rival_row("node/2", 2);
    assert_int_equal(check_admitted(&b, "b:7000"), 3);

    (void)invite(dir, IDENTITY_MOUNT, 1, now_s() + 3600);
    registry.rival = rival_row("mount/c", 0);
    check_refused(&c, NULL, "another host");
    check_refused(&c, NULL, "another host");
    json_decref(registry.rows);
    registry.rows = NULL;
    json_decref(all);
    free(dir);
}

TEST(a_join_does_not_extend_a_short_lived_certificate)
{
    char *dir = new_authority("brief"), *key = xasprintf("%s/guest.key", base), *message = NULL;
    struct machine guest = {dir, "guest", json_array(), 0};
    struct identity identity = {.kind = IDENTITY_MOUNT, .name = "guest"};
    struct buf request = BUF_INIT, crt = BUF_INIT;
    assert_int_equal(ca_request(key, &request, &message), 0);
    assert_int_equal(ca_sign(dir, &identity, NULL, buf_bytes(&request), 1, &crt, &message), 0);
    (void)invite(dir, IDENTITY_MOUNT, 1, now_s() + 3600);
    check_refused(&guest, NULL, "--days");
    buf_deinit(&request);
    buf_deinit(&crt);
    json_decref(guest.members);
    free(key);
    free(dir);
}

TEST(malformed_join_request_is_rejected)
{
    static const char *const texts[] = {
        "",
        "{",
        "[]",
        "{}",
        "{\"format\":1}",
        "{\"format\":99}",
        "{\"format\":1,\"secret\":\"../../x\",\"request\":\"\",\"host\":\"\",\"clock_s\":0}",
        "{\"format\":1,\"secret\":7,\"request\":\"\",\"host\":\"\",\"clock_s\":0}"};
    struct admission a = {
        .dir = base, .now_s = now_s(), .members = members, .shared = shared, .resolves = resolves};
    for (unsigned i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        char *told = NULL;
        json_t *answer = admission_respond(&a, bytes_str(texts[i]), &told);
        assert_non_null(json_object_get(answer, "error"));
        json_decref(answer);
        free(told);
    }
}

/* ---- The exchange --------------------------------------------------------------------------------- */

/* The inviting host, which echoes one request.  Return: its exit status. */
static int serve(int fd, const char *node_dir, const char *authority)
{
    struct buf question = BUF_INIT;
    struct exchange *x;
    char *sentence = NULL;
    if (exchange_accept(fd, node_dir, authority, 60000, &x, &question, &sentence) < 0)
        return 3;
    return exchange_respond(x, buf_bytes(&question), 60000) == 0 ? 0 : 4;
}

/* @node_dir: the certificate that the server presents.  Return: as exchange_request(). */
static int exchange(const char *node_dir,
                    const char *authority,
                    const uint8_t fingerprint[FINGERPRINT_BYTES],
                    int *ret_status)
{
    int fds[2];
    struct buf answer = BUF_INIT, got = BUF_INIT;
    char *sentence = NULL;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    pid_t pid = fork();
    if (pid == 0) {
        (void)close(fds[0]);
        _exit(serve(fds[1], node_dir, authority));
    }
    (void)close(fds[1]);
    char *question = xcalloc(1, 30001);
    memset(question, 'x', 30000);
    int rv =
        exchange_request(fds[0], fingerprint, bytes_str(question), 60000, &answer, &got, &sentence);
    if (rv == 0) {
        struct buf wanted = BUF_INIT;
        assert_true(bytes_equal(buf_bytes(&answer), bytes_str(question)));
        char *dir = xasprintf("%s/one", base);
        assert_int_equal(ca_read(dir, &wanted, &sentence), 0);
        assert_true(bytes_equal(buf_bytes(&wanted), buf_bytes(&got)));
        buf_deinit(&wanted);
        free(dir);
    } else {
        assert_non_null(sentence);
        assert_int_equal(answer.size, 0);
    }
    (void)close(fds[0]);
    assert_int_equal(waitpid(pid, ret_status, 0), pid);
    free(question);
    free(sentence);
    buf_deinit(&answer);
    buf_deinit(&got);
    return rv;
}

static char *issue(const char *dir, const char *uri)
{
    struct identity identity;
    char *out = xasprintf("%s/shown-%s", dir, strchr(uri, '/') + 1), *sentence = NULL;
    assert_int_equal(identity_parse(bytes_str(uri), &identity), 0);
    assert_int_equal(ca_issue(dir, &identity, NULL, 10, out, &sentence), 0);
    return out;
}

TEST(only_a_node_of_the_expected_ca_is_trusted)
{
    uint8_t fingerprint[FINGERPRINT_BYTES];
    char *one = new_authority("one"), *other = new_authority("other"), *sentence = NULL;
    char *one_crt = xasprintf("%s/ca.crt", one), *other_crt = xasprintf("%s/ca.crt", other);
    char *node = issue(one, "holdfast:node/1"), *mount = issue(one, "holdfast:mount/web");
    char *stranger = issue(other, "holdfast:node/1");
    int status;
    assert_int_equal(exchange_fingerprint(one_crt, fingerprint, &sentence), 0);
    assert_int_equal(exchange(node, one_crt, fingerprint, &status), 0);
    assert_int_equal(WEXITSTATUS(status), 0);
    assert_int_equal(exchange(stranger, other_crt, fingerprint, &status), -EACCES);
    assert_int_not_equal(WEXITSTATUS(status), 0); /* The server received no request. */
    assert_int_equal(exchange(stranger, one_crt, fingerprint, &status), -EACCES);
    assert_int_equal(exchange(mount, one_crt, fingerprint, &status), -EACCES);
    fingerprint[15] ^= 1;
    assert_int_equal(exchange(node, one_crt, fingerprint, &status), -EACCES);
    char *all[] = {one, other, one_crt, other_crt, node, mount, stranger};
    for (unsigned i = 0; i < sizeof all / sizeof all[0]; i++)
        free(all[i]);
}

static int make_base(void **state)
{
    (void)state;
    (void)snprintf(base, sizeof base, "/tmp/holdfast-joining-XXXXXX");
    return mkdtemp(base) != NULL ? 0 : -1;
}

static int remove_base(void **state)
{
    char *command = xasprintf("rm -r %s", base);
    (void)state;
    int rv = system(command); /* NOLINT(cert-env33-c): the name is ours. */
    free(command);
    return rv;
}

TEST_GROUP_FIXTURES(make_base, remove_base);
