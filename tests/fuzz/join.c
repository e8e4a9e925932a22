/* Fuzz target for the requests that unauthenticated clients send to the join server: joins and
 * certificate renewals.  The CA and the invitations are real, and the cluster is a mock.
 *
 * Input: one request, with the placeholders of pki.h.  It is sent twice, like a retry. */
#include "tests/fuzz/fuzz.h"

#include "tests/fuzz/pki.h"
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/join/exchange.h"
#include "tools/cli/setup/join/join_request.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

static const struct token {
    const char *secret;
    enum identity_kind kind;
    unsigned uses;
    int64_t lifetime_s;
} tokens[] = {
    {"00000000000000000000000000000001", IDENTITY_NODE, 1, 3600},
    {"00000000000000000000000000000002", IDENTITY_MOUNT, 1, 3600},
    {"00000000000000000000000000000003", IDENTITY_GATEWAY, 1, 3600},
    {"00000000000000000000000000000004", IDENTITY_MOUNT, 0, 3600},
    {"00000000000000000000000000000005", IDENTITY_MOUNT, 1, -3600},
};

/* ---- Functions of the CLI that no request may reach ------------------------------------------ */

int cli_fail(int code, const char *format, ...)
{
    fuzz_fail("a request made the server fail with code %d: %s", code, format);
}

int host_make_dir(const char *path, mode_t mode)
{
    fuzz_fail("a request created %s with mode %o", path, (unsigned)mode);
}

int host_need_user(const char *name)
{
    fuzz_fail("a request looked up the user %s", name);
}

/* ---- The cluster ----------------------------------------------------------------------------- */

static json_t *members(void *arg, char **ret_message)
{
    (void)arg;
    (void)ret_message;
    return json_pack("[{s:i, s:s, s:s}]", "id", 1, "raft", "a:7000", "client", "a:7100");
}

static json_t *shared(void *arg, char **ret_message)
{
    (void)arg;
    (void)ret_message;
    return json_pack("{s:s}", "policy", "{}");
}

static bool resolves(void *arg, const char *host)
{
    (void)arg;
    return host[0] != 'x';
}

static json_t *list_rows(void *arg, char **ret_message)
{
    (void)ret_message;
    return json_deep_copy(arg);
}

static void add_row(
    json_t *rows, const struct certificate *crt, const char *pem, uint64_t node, const char *state)
{
    char uri[IDENTITY_URI_BYTES_MAX + 1];
    (void)json_array_append_new(rows, json_pack("{s:s, s:s, s:s, s:I, s:s}", "name",
                                                identity_name(&crt->identity, uri), "key", crt->key,
                                                "certificate", pem, "node", (json_int_t)node,
                                                "state", state));
}

static char *record(void *arg, const char *action, const char *pem, uint64_t node_id)
{
    struct certificate crt;
    fuzz_require(certificate_parse(pem, &crt) == 0, "'%s' of an invalid certificate", action);
    add_row(arg, &crt, pem, node_id, "recorded");
    return NULL;
}

static json_t *new_registry(void)
{
    const struct pki *p = pki_get();
    json_t *rows = json_array();
    for (unsigned i = 0; i < PKI_HOSTS; i++)
        add_row(rows, &p->parsed[i], p->pem[i], p->parsed[i].identity.node_id,
                i == PKI_OTHER_NODE ? "removed"
                : i == PKI_GATEWAY  ? "revoked"
                                    : "recorded");
    return rows;
}

/* ---- Requests -------------------------------------------------------------------------------- */

static const struct token *find_token(struct bytes request)
{
    const struct token *found = NULL;
    json_t *o = json_loadb(request.data, request.size, 0, NULL);
    for (size_t i = 0; i < sizeof tokens / sizeof tokens[0]; i++)
        if (strcmp(cert_string(o, "secret"), tokens[i].secret) == 0)
            found = &tokens[i];
    json_decref(o);
    return found;
}

static void invite(const struct token *t)
{
    uint8_t secret[JOIN_SECRET_BYTES];
    struct invitation invitation = {
        .kind = t->kind, .uses_left = t->uses, .ends_s = cert_now_s() + t->lifetime_s};
    char *dir = admission_invitations(HOST_CA_DIR);
    fuzz_require(admission_read_secret(t->secret, secret), "invalid secret %s", t->secret);
    invitation_set_name(&invitation, secret);
    int fd = invitation_lock(dir);
    fuzz_require(fd >= 0 && invitation_save(dir, &invitation) == 0, "cannot write to %s", dir);
    (void)close(fd);
    free(dir);
}

/* Return true if a new host has joined.  @token: NULL if the request has no known secret. */
static bool send_request(const struct admission *a, struct bytes request, const struct token *token)
{
    struct address address;
    char *log = NULL, *new_node = NULL;
    json_t *response = join_request_respond(a, request, &log, &new_node);
    char *text = json_dumps(response, JSON_COMPACT);
    fuzz_require(text != NULL, "the request has no response");
    fuzz_require(strpbrk(log, "\r\n\033") == NULL, "the log line has a control character");
    bool is_refused = json_object_get(response, "error") != NULL;
    if (is_refused)
        fuzz_require(json_object_size(response) == 2, "a refusal has additional fields: %s", text);
    else
        fuzz_require(token != NULL && token->uses > 0 && token->lifetime_s > 0,
                     "a request without a valid join token was accepted");
    if (new_node != NULL || json_object_get(response, "node") != NULL)
        fuzz_require(!is_refused && token->kind == IDENTITY_NODE && new_node != NULL &&
                         address_parse(new_node, &address) == 0,
                     "a node was added without a node's join token or a valid address");
    bool has_joined = !is_refused && json_object_get(response, "certificates") == NULL;
    json_decref(response);
    free(new_node);
    free(text);
    free(log);
    return has_joined;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf expanded = BUF_INIT;
    struct admission a = {.dir = HOST_CA_DIR,
                          .now_s = cert_now_s(),
                          .members = members,
                          .shared = shared,
                          .resolves = resolves,
                          .rows = list_rows,
                          .record = record,
                          .arg = new_registry()};
    int cwd = open(".", O_PATH | O_CLOEXEC);
    fuzz_require(chdir(pki_get()->dir) == 0, "cannot change to %s", pki_get()->dir);
    pki_expand(fuzz_stretch(bytes_of(data, size), EXCHANGE_REQUEST_BYTES_MAX), &expanded);
    struct bytes request = buf_bytes(&expanded);
    const struct token *token = find_token(request);
    if (token != NULL)
        invite(token);
    bool has_joined = send_request(&a, request, token);
    fuzz_require(send_request(&a, request, token) == has_joined, "the retry has another result");
    fuzz_require(fchdir(cwd) == 0, "cannot restore the working directory");
    (void)close(cwd);
    pki_reset_ca();
    json_decref(a.arg);
    buf_deinit(&expanded);
    return 0;
}
