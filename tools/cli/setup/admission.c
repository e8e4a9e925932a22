#include "tools/cli/setup/admission.h"

#include "raftstore/base/log.h"
#include "raftstore/tls/ca.h"

#include <errno.h>
#include <glob.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* A parsed join request.  The strings point into the JSON object. */
struct join_request {
    uint8_t secret[JOIN_SECRET_BYTES];
    const char *request; /* Certificate signing request, in PEM. */
    const char *host;
    const char *raft, *client; /* Node addresses; NULL unless the host joins as a node. */
    enum identity_kind kind;
    json_int_t clock_s;
};

char *admission_invitations(const char *dir)
{
    return xasprintf("%s/invitations", dir);
}

static char *refuse(const char *format, ...) __attribute__((format(printf, 1, 2)));

static char *refuse(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *message = xvasprintf(format, args);
    va_end(args);
    return message;
}

/* ---- Parsing --------------------------------------------------------------------------------- */

bool admission_read_secret(const char *text, uint8_t out[JOIN_SECRET_BYTES])
{
    if (strlen(text) != 2 * JOIN_SECRET_BYTES || strspn(text, "0123456789abcdef") != strlen(text))
        return false;
    for (unsigned i = 0; i < JOIN_SECRET_BYTES; i++) {
        const char digits[3] = {text[2 * i], text[2 * i + 1], '\0'};
        out[i] = (uint8_t)strtoul(digits, NULL, 16);
    }
    return true;
}

/* Parse a join request.  Return: NULL, or an owned error message. */
static char *parse_request(json_t *o, struct join_request *ret)
{
    json_int_t format = 0;
    const char *secret = "";
    *ret = (struct join_request){.host = "", .request = ""};
    if (o == NULL || json_unpack(o, "{s:I}", "format", &format) < 0)
        return refuse("invalid join request");
    if (format != ADMISSION_FORMAT)
        return refuse("incompatible Holdfast versions: install the same version on both hosts");
    if (json_unpack(o, "{s:s, s:s, s:s, s:I, s?s, s?s}", "secret", &secret, "request",
                    &ret->request, "host", &ret->host, "clock_s", &ret->clock_s, "raft", &ret->raft,
                    "client", &ret->client) < 0 ||
        !admission_read_secret(secret, ret->secret) || (ret->raft == NULL) != (ret->client == NULL))
        return refuse("invalid join request: a field is missing");
    bool is_gateway = json_is_true(json_object_get(o, "gateway"));
    ret->kind = ret->raft != NULL ? IDENTITY_NODE : is_gateway ? IDENTITY_GATEWAY : IDENTITY_MOUNT;
    return NULL;
}

/* ---- Checks ---------------------------------------------------------------------------------- */

/* Check that the join token is valid for this request.  Return: NULL, or an owned error message.
 *
 * @known: the host was admitted before, so a used-up token is accepted. */
static char *check_token(const struct admission *a,
                         const struct join_request *q,
                         bool known,
                         struct invitation *ret)
{
    char *dir = admission_invitations(a->dir);
    int rv = invitation_find(dir, q->secret, ret);
    free(dir);
    const char *kind = identity_kind_name(q->kind);
    if (rv < 0)
        return refuse("the join token is not valid or was revoked: create another with 'holdfast "
                      "cluster invite %s' on the inviting host",
                      kind);
    if (ret->ends_s <= a->now_s)
        return refuse("the join token has expired: create another with 'holdfast cluster invite "
                      "%s' on the inviting host",
                      kind);
    if (ret->uses_left == 0 && !known)
        return refuse("the join token is used up: create another with 'holdfast cluster invite %s' "
                      "on the inviting host",
                      kind);
    if (ret->kind != q->kind)
        return refuse("the join token is for another kind of host (node, mount or gateway)");
    return NULL;
}

static char *check_clock(const struct admission *a, const struct join_request *q)
{
    int64_t ahead_s = q->clock_s - a->now_s;
    if (ahead_s >= -ADMISSION_CLOCK_S_MAX && ahead_s <= ADMISSION_CLOCK_S_MAX)
        return NULL;
    return refuse(
        "the clocks differ by %" PRId64
        " minutes (%s is %s): correct the wrong clock, for example with NTP, and retry",
        (ahead_s > 0 ? ahead_s : -ahead_s) / 60, q->host, ahead_s > 0 ? "ahead" : "behind");
}

static char *check_address(const struct admission *a, const char *text)
{
    struct address address;
    if (address_parse(text, &address) < 0 || address.is_unix || address.port == 0)
        return refuse("invalid node address '%.300s'", text);
    if (address_is_loopback(&address) || !a->resolves(a->arg, address.host))
        return refuse("the other nodes cannot resolve or reach '%s': retry with --name and a "
                      "reachable host name or IP address",
                      address.host);
    return NULL;
}

/* Return the next node ID.  IDs are never reused, even those of removed or never-added nodes. */
static uint64_t next_id(const struct admission *a, const json_t *members)
{
    uint64_t last = 0;
    size_t i;
    json_t *member;
    glob_t found = {0};
    char *pattern = xasprintf("%s/node-*", a->dir);
    (void)glob(pattern, 0, NULL, &found);
    for (i = 0; i < found.gl_pathc; i++) {
        uint64_t id = strtoull(strrchr(found.gl_pathv[i], '/') + strlen("/node-"), NULL, 10);
        last = id > last ? id : last;
    }
    globfree(&found);
    free(pattern);
    json_array_foreach(members, i, member)
    {
        uint64_t id = (uint64_t)json_integer_value(json_object_get(member, "id"));
        last = id > last ? id : last;
    }
    return last + 1;
}

/* ---- Response -------------------------------------------------------------------------------- */

/* Add a certificate for `identity` to the response.  Return: NULL, or an owned error message. */
static char *add_certificate(const struct admission *a,
                             const struct join_request *q,
                             const struct identity *identity,
                             json_t *response)
{
    struct buf crt = BUF_INIT;
    char *message = NULL;
    int rv = ca_sign(a->dir, identity, bytes_str(q->request), ADMISSION_DAYS, &crt, &message);
    if (rv == 0)
        (void)json_object_set_new(response, identity_kind_name(identity->kind),
                                  json_stringn((const char *)crt.data, crt.size));
    buf_deinit(&crt);
    if (rv != -EEXIST)
        return message;
    free(message);
    return refuse(
        "another host has joined as '%s'.  If this host was reinstalled, remove %s/%s-%s on the "
        "inviting host; otherwise rename this host.  Then retry",
        identity->name, a->dir, identity_kind_name(identity->kind), identity->name);
}

/* Derive the identity in the mount's or gateway's certificate from the joining host's name, so that no host can
 * impersonate another. */
static char *host_identity(const struct join_request *q, struct identity *ret)
{
    char *uri =
        xasprintf("holdfast:%s/%s", q->kind == IDENTITY_GATEWAY ? "gateway" : "mount", q->host);
    int rv = identity_parse(bytes_str(uri), ret);
    free(uri);
    if (rv == 0)
        return NULL;
    return refuse("invalid host name '%.64s': use only letters, digits, '.' and '-'",
                  q->host);
}

static void node_identity(const struct admission *a,
                          const struct join_request *q,
                          json_t *members,
                          struct identity *ret)
{
    if (ca_find(a->dir, IDENTITY_NODE, bytes_str(q->request), ret) == 0)
        return;
    *ret = (struct identity){.kind = IDENTITY_NODE, .node_id = next_id(a, members)};
    (void)snprintf(ret->name, sizeof ret->name, "%" PRIu64, ret->node_id);
}

/* Reject a Raft address that another member, possibly a dead one, already has. */
static char *check_address_free(const struct join_request *q, json_t *members, uint64_t own_id)
{
    size_t i;
    json_t *member;
    json_array_foreach(members, i, member)
    {
        json_int_t id = json_integer_value(json_object_get(member, "id"));
        const char *raft = json_string_value(json_object_get(member, "raft"));
        if ((uint64_t)id != own_id && raft != NULL && strcmp(raft, q->raft) == 0)
            return refuse("node %lld already has the address %s.  If that node is permanently "
                          "lost, run 'holdfast "
                          "member remove %lld' on the inviting host, then retry here",
                          (long long)id, raft, (long long)id);
    }
    return NULL;
}

/* Issue the certificates and count the token's use.  The caller holds invitation_lock().
 *
 * Return: NULL, or an owned error message. */
static char *admit(const struct admission *a,
                   const struct join_request *q,
                   bool known,
                   json_t *members,
                   json_t *response)
{
    struct invitation invitation;
    struct identity host, node;
    char *why = check_token(a, q, known, &invitation);
    if (why == NULL)
        why = host_identity(q, &host);
    if (why == NULL && q->raft != NULL) {
        node_identity(a, q, members, &node);
        why = check_address_free(q, members, node.node_id);
    }
    if (why == NULL)
        why = add_certificate(a, q, &host, response);
    if (why == NULL && q->raft != NULL) {
        (void)json_object_set_new(response, "id", json_integer((json_int_t)node.node_id));
        why = add_certificate(a, q, &node, response);
    }
    if (why != NULL || known)
        return why;
    char *dir = admission_invitations(a->dir);
    invitation.uses_left--;
    int rv = invitation_save(dir, &invitation);
    free(dir);
    return rv == 0 ? NULL
                   : refuse("the inviting host cannot update the invitation: %s", strerror(-rv));
}

static char *check_request(const struct admission *a, const struct join_request *q, bool known)
{
    struct invitation invitation;
    char *why = check_token(a, q, known, &invitation);
    if (why == NULL)
        why = check_clock(a, q);
    if (why == NULL && q->raft != NULL)
        why = check_address(a, q->raft);
    if (why == NULL && q->raft != NULL)
        why = check_address(a, q->client);
    return why;
}

static char *response(const struct admission *a, const struct join_request *q, json_t *ret)
{
    struct identity identity;
    bool known = ca_find(a->dir, q->kind, bytes_str(q->request), &identity) == 0;
    char *why = check_request(a, q, known);
    if (why != NULL)
        return why;
    json_t *shared = q->raft != NULL ? a->shared(a->arg, &why) : json_object();
    if (shared == NULL)
        return why;
    (void)json_object_update(ret, shared);
    json_decref(shared);
    json_t *members = a->members(a->arg, &why); /* May be slow, so it runs before locking. */
    if (members == NULL)
        return why;
    char *dir = admission_invitations(a->dir);
    int fd = invitation_lock(dir);
    free(dir);
    why = fd < 0 ? refuse("the inviting host cannot read its invitations: %s", strerror(-fd))
                 : admit(a, q, known, members, ret);
    if (fd >= 0)
        (void)close(fd);
    (void)json_object_set_new(ret, "members", members);
    return why;
}

json_t *admission_respond(const struct admission *a, struct bytes join_request, char **ret_log)
{
    struct join_request q;
    json_t *o = json_loadb(join_request.data, join_request.size, 0, NULL);
    json_t *ret = json_pack("{s:i}", "format", ADMISSION_FORMAT);
    char *why = parse_request(o, &q);
    if (why == NULL)
        why = response(a, &q, ret);
    if (why == NULL) {
        *ret_log = xasprintf("host=%s node=%" PRId64, log_quote(bytes_str(q.host)),
                             (int64_t)json_integer_value(json_object_get(ret, "id")));
    } else {
        *ret_log =
            xasprintf("host=%s why=%s", log_quote(bytes_str(q.host)), log_quote(bytes_str(why)));
        json_decref(ret);
        ret = json_pack("{s:i, s:s}", "format", ADMISSION_FORMAT, "error", why);
    }
    free(why);
    json_decref(o);
    return ret;
}
