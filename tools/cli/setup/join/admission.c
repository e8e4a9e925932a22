#include "tools/cli/setup/join/admission.h"

#include "raftstore/base/json_set.h"
#include "raftstore/base/log.h"
#include "raftstore/base/text_file.h"
#include "raftstore/base/utf8.h"
#include "raftstore/tls/certificate.h"
#include "tools/cli/setup/cert/ca.h"

#include <errno.h>
#include <glob.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define CERTIFICATE_BYTES_MAX 65536u
#define ATTEMPTS_MAX          4u /* For a join that races with joins through other nodes. */
/* The record of a host's certificate has one such line for each join token of that host, because a
 * fleet has tokens of several nodes, and each node knows only the uses of its own. */
#define TOKEN_LINE      "join token %.*s\n"
#define TOKEN_LINES_MAX 64u
#define NOTES "/.known" /* In the CA directory: one empty file for each key that it has had. */

/* A parsed join request.  The strings point into the JSON object. */
struct join_request {
    uint8_t secret[JOIN_SECRET_BYTES];
    const char *request; /* Certificate signing request, in PEM. */
    const char *host;
    const char *raft, *client; /* Node addresses; NULL unless the host joins as a node. */
    bool listens;              /* The host accepts connections at `raft` during this request. */
    enum identity_kind kind;
    json_int_t clock_s;
    const json_t *tokens; /* The IDs of all join tokens that the host has; may be NULL. */
    /* The remaining fields are filled in while the request is checked. */
    struct identity identity; /* Of the host's mount or gateway. */
    const char *name;         /* That identity as KIND/NAME, in `uri`. */
    char uri[IDENTITY_URI_BYTES_MAX + 1];
    char *key; /* Owned: id of the key in `request`. */
    json_t *members;
    json_t *rows; /* Owned: the registry; NULL if the cluster has none. */
};

char *admission_invitations(const char *dir)
{
    return xasprintf("%s/invitations", dir);
}

[[gnu::format(printf, 1, 2)]] static char *refuse(const char *format, ...);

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
    ret->listens = ret->raft != NULL && json_is_true(json_object_get(o, "listens"));
    ret->tokens = json_object_get(o, "tokens");
    bool is_gateway = json_is_true(json_object_get(o, "gateway"));
    ret->kind = ret->raft != NULL ? IDENTITY_NODE : is_gateway ? IDENTITY_GATEWAY : IDENTITY_MOUNT;
    return NULL;
}

/* ---- The registry and the CA directory ------------------------------------------------------- */

static const char *field(const json_t *row, const char *name)
{
    const char *text = json_string_value(json_object_get(row, name));
    return text != NULL ? text : "";
}

const json_t *
admission_find(const json_t *rows, const char *name, const char *key, const char *state)
{
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        bool is_in_crl = json_is_true(json_object_get(row, "crl"));
        if ((name == NULL || strcmp(name, field(row, "name")) == 0) &&
            (key == NULL || strcmp(key, field(row, "key")) == 0) &&
            (state == NULL || strcmp(state, is_in_crl ? "revoked" : field(row, "state")) == 0))
            return row;
    }
    return NULL;
}

static bool has_barred_row(const json_t *rows, const char *name, const char *key)
{
    return admission_find(rows, name, key, "revoked") != NULL ||
           admission_find(rows, name, key, "removed") != NULL;
}

bool admission_is_barred(const json_t *rows, const char *name, const char *key)
{
    return has_barred_row(rows, name, admission_find(rows, name, key, NULL) != NULL ? key : "");
}

const char *admission_check_lifetime(const char *dir, int64_t lifetime_s)
{
    int64_t usual_s = ca_lifetime_s(dir);
    if (lifetime_s + 2 * CERTIFICATE_SKEW_S >= (usual_s > 0 ? usual_s : CERTIFICATE_LIFETIME_S))
        return NULL;
    return "the certificate was issued with a shorter lifetime than usual (--days), so it is not "
           "renewed: issue a new one with 'holdfast cert'";
}

static char *certificate_path(const struct admission *a, const struct identity *identity)
{
    return xasprintf("%s/%s-%s/tls.crt", a->dir, identity_kind_name(identity->kind),
                     identity->name);
}

static bool read_certificate(const char *path, struct certificate *ret)
{
    struct buf text = BUF_INIT;
    int rv = text_file_read(path, CERTIFICATE_BYTES_MAX, &text);
    buf_add(&text, "", 1);
    bool is_valid = rv == 0 && certificate_parse((const char *)text.data, ret) == 0;
    buf_deinit(&text);
    return is_valid;
}

static char *note_path(const char *dir, const struct identity *identity, const char *key)
{
    return xasprintf("%s" NOTES "/%s-%s-%s", dir, identity_kind_name(identity->kind),
                     identity->name, key);
}

/* Errors are ignored, because `cert revoke` frees a name that has no note. */
static void note_certificate(const char *dir, const char *path)
{
    struct certificate crt;
    if (!read_certificate(path, &crt))
        return;
    char *notes = xasprintf("%s" NOTES, dir), *note = note_path(dir, &crt.identity, crt.key);
    (void)mkdir(notes, 0700);
    (void)mknod(note, S_IFREG | 0600, 0);
    free(note);
    free(notes);
}

void admission_note_certificates(const char *dir)
{
    glob_t found = {0};
    char *pattern = xasprintf("%s/*/tls.crt", dir);
    (void)glob(pattern, 0, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++)
        note_certificate(dir, found.gl_pathv[i]);
    globfree(&found);
    free(pattern);
}

/* ---- Checks ---------------------------------------------------------------------------------- */

/* Return true if a join token is known to a host that was shut out.  That host could choose any name,
 * so the token then admits none.  @hosts: those that it has admitted. */
static bool is_token_stale(const struct join_request *q,
                           const struct invitation *invitation,
                           const json_t *hosts)
{
    json_auto_t *keys = json_object();
    json_auto_t *closed_names = json_object();
    char line[sizeof TOKEN_LINE + ADMISSION_TOKEN_CHARS];
    (void)snprintf(line, sizeof line, TOKEN_LINE, (int)ADMISSION_TOKEN_CHARS, invitation->name);
    for (size_t i = 0; i < json_array_size(hosts); i++)
        json_set_bool(keys, field(json_array_get(hosts, i), "key"), true);
    for (size_t i = 0; i < json_array_size(q->rows); i++) {
        const json_t *row = json_array_get(q->rows, i);
        bool is_in_crl = json_is_true(json_object_get(row, "crl"));
        if (!is_in_crl && strcmp(field(row, "state"), "revoked") != 0 &&
            strcmp(field(row, "state"), "removed") != 0)
            continue;
        if (field(row, "key")[0] == '\0') /* This row precedes the keys of its name. */
            json_set_bool(closed_names, field(row, "name"), true);
        /* An administrator revokes the whole name.  A host that has left has lost only its key.
         * A node's token yields the CA key, so it ends in either case. */
        bool is_shut_out = q->kind == IDENTITY_NODE || is_in_crl ||
                           (json_object_get(closed_names, field(row, "name")) != nullptr &&
                            !bytes_has_prefix(bytes_str(field(row, "name")), "node/") &&
                            !json_is_true(json_object_get(row, "left")));
        if (is_shut_out && (json_object_get(keys, field(row, "key")) != nullptr ||
                            strstr(field(row, "certificate"), line) != nullptr))
            return true;
    }
    return false;
}

/* Check that the join token is valid for this request.  Return: NULL, or an owned error message.
 *
 * @ret_is_retry: the token has admitted this name and key before, so it may be used up. */
static char *check_token(const struct admission *a,
                         const struct join_request *q,
                         struct invitation *ret,
                         bool *ret_is_retry)
{
    char *dir = admission_invitations(a->dir);
    int rv = invitation_find(dir, q->secret, ret);
    json_t *hosts = rv == 0 ? invitation_hosts(dir, ret) : NULL;
    bool is_stale = rv == 0 && is_token_stale(q, ret, hosts);
    *ret_is_retry = admission_find(hosts, q->name, q->key, NULL) != NULL;
    json_decref(hosts);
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
    if (ret->uses_left == 0 && !*ret_is_retry)
        return refuse("the join token is used up: create another with 'holdfast cluster invite %s' "
                      "on the inviting host",
                      kind);
    if (ret->kind != q->kind)
        return refuse("the join token is for another kind of host (node, mount or gateway)");
    if (is_stale)
        return refuse("the join token was used by a host that has since been removed or revoked: "
                      "create another with 'holdfast cluster invite %s' on the inviting host",
                      kind);
    return NULL;
}

static char *check_clock(const struct admission *a, const struct join_request *q)
{
    int64_t ahead_s = (q->clock_s > 0 ? q->clock_s : 0) - a->now_s; /* Cannot overflow. */
    if (ahead_s >= -ADMISSION_CLOCK_S_MAX && ahead_s <= ADMISSION_CLOCK_S_MAX)
        return NULL;
    return refuse("the clocks differ by %" PRId64
                  " minutes (%s is %s): correct the wrong clock, for example with NTP, and retry",
                  (ahead_s > 0 ? ahead_s : -ahead_s) / 60, q->host,
                  ahead_s > 0 ? "ahead" : "behind");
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

static uint64_t node_of(const json_t *row)
{
    return (uint64_t)json_integer_value(json_object_get(row, "node"));
}

/* Return true if the recorded host of `row` may be replaced, given that the CA directory lacks its
 * certificate: the administrator has deleted that, or has removed the host's node. */
static bool
is_replaceable(const struct admission *a, const struct join_request *q, const json_t *row)
{
    char *note = note_path(a->dir, &q->identity, field(row, "key"));
    char *node = xasprintf("node/%" PRIu64, node_of(row));
    bool is_gone = node_of(row) != 0 && admission_find(q->rows, node, NULL, "recorded") == NULL;
    for (size_t i = 0; i < json_array_size(q->members); i++)
        is_gone &= (uint64_t)json_integer_value(
                       json_object_get(json_array_get(q->members, i), "id")) != node_of(row);
    is_gone |= access(note, F_OK) == 0;
    free(node);
    free(note);
    return is_gone;
}

/* Check that the host may have its name with its key, and delete an obsolete certificate of that
 * name from the CA directory.  Return: NULL, or an owned error message. */
static char *claim_name(const struct admission *a, const struct join_request *q)
{
    struct certificate old;
    char *path = certificate_path(a, &q->identity), *why = NULL;
    const json_t *holder = admission_find(q->rows, q->name, NULL, "recorded");
    bool is_holder = admission_find(q->rows, q->name, q->key, "recorded") != NULL;
    bool has_old = read_certificate(path, &old), is_own = has_old && strcmp(old.key, q->key) == 0;
    bool is_old_barred = has_old && admission_is_barred(q->rows, q->name, old.key);
    const char *too_short = is_own ? admission_check_lifetime(a->dir, old.lifetime_s) : NULL;
    note_certificate(a->dir, path);
    /* The mount of a removed node has the node's key, and stays valid until it is revoked. */
    if ((is_own && is_old_barred) ||
        ((!is_holder || q->kind == IDENTITY_NODE) && has_barred_row(q->rows, NULL, q->key)))
        why = refuse(ADMISSION_KEY_BARRED);
    else if (too_short != NULL) /* ca_sign() would renew it. */
        why = xstrdup(too_short);
    else if (has_old && !is_own && !is_holder && !is_old_barred)
        why = refuse("another host has joined as '%s'.  If this host was reinstalled, %s%s%sremove "
                     "%s/%s-%s on the inviting host; otherwise rename this host, or give a mount "
                     "another --name.  Then retry",
                     q->host, q->rows != NULL ? "run 'holdfast cert revoke " : "",
                     q->rows != NULL ? q->name : "", q->rows != NULL ? "' or " : "", a->dir,
                     identity_kind_name(q->identity.kind), q->host);
    else if (holder != NULL && !is_holder && (has_old || !is_replaceable(a, q, holder)))
        why = refuse("another host has joined as '%s'.  If this host was reinstalled, run "
                     "'holdfast cert revoke %s' on a node; otherwise rename this host, or give a "
                     "mount another --name.  Then retry",
                     q->host, q->name);
    else if (has_old && !is_own)
        (void)unlink(path); /* On failure, ca_sign() reports the conflict. */
    free(path);
    return why;
}

uint64_t admission_last_node_id(const char *dir, const json_t *rows)
{
    uint64_t last = 0;
    size_t i;
    glob_t found = {0};
    char *pattern = xasprintf("%s/node-*", dir);
    (void)glob(pattern, 0, NULL, &found);
    for (i = 0; i < found.gl_pathc; i++) {
        uint64_t id = strtoull(strrchr(found.gl_pathv[i], '/') + strlen("/node-"), NULL, 10);
        last = id > last ? id : last;
    }
    globfree(&found);
    free(pattern);
    for (i = 0; i < json_array_size(rows); i++) {
        uint64_t id = node_of(json_array_get(rows, i));
        last = id > last ? id : last;
    }
    return last;
}

/* Return the next node ID.  IDs are never reused, even those of removed or never-added nodes. */
static uint64_t next_id(const struct admission *a, const struct join_request *q)
{
    uint64_t last = admission_last_node_id(a->dir, q->rows);
    size_t i;
    json_t *member;
    json_array_foreach(q->members, i, member) {
        uint64_t id = (uint64_t)json_integer_value(json_object_get(member, "id"));
        last = id > last ? id : last;
    }
    return last + 1;
}

/* ---- Response -------------------------------------------------------------------------------- */

/* Record a certificate with its host's join tokens.  Return: NULL, or an owned error message. */
static char *record(const struct admission *a,
                    const struct join_request *q,
                    const char *action,
                    const char *pem,
                    uint64_t node_id)
{
    struct buf text = BUF_INIT;
    buf_printf(&text, "%s", pem);
    for (size_t i = 0; i < json_array_size(q->tokens) && i < TOKEN_LINES_MAX; i++) {
        const char *id = json_string_value(json_array_get(q->tokens, i));
        if (id != nullptr && strspn(id, "0123456789abcdef") == ADMISSION_TOKEN_CHARS)
            buf_printf(&text, TOKEN_LINE, (int)ADMISSION_TOKEN_CHARS, id);
    }
    buf_add(&text, "", 1);
    char *why = a->record(a->arg, action, (const char *)text.data, node_id);
    buf_deinit(&text);
    return why;
}

/* Sign a certificate, record it in the cluster and add it to the response.
 *
 * @https_names: from the invitation, because the joining host must not choose them.
 * Return: NULL, or an owned error message. */
static char *add_certificate(const struct admission *a,
                             const struct join_request *q,
                             const struct identity *identity,
                             const char *https_names,
                             uint64_t node_id,
                             json_t *response)
{
    struct buf crt = BUF_INIT;
    char *why = NULL, *path = certificate_path(a, identity);
    bool is_new = access(path, F_OK) < 0, replaces = false;
    /* claim_name() has allowed the host to replace the keys that are listed here. */
    for (size_t i = 0; i < json_array_size(q->rows) && identity->kind != IDENTITY_NODE; i++) {
        const json_t *row = json_array_get(q->rows, i);
        if (strcmp(field(row, "name"), q->name) != 0 ||
            strcmp(field(row, "state"), "recorded") != 0)
            continue;
        if (strcmp(field(row, "key"), q->key) != 0)
            replaces = true;
        else if (node_id == 0)
            node_id = node_of(row);
    }
    const char *names[INVITATION_NAMES_MAX + 1] = {NULL};
    bool is_loopback = is_new && identity->kind == IDENTITY_GATEWAY && https_names[0] == '\0';
    char *list = xstrdup(is_loopback ? "localhost,127.0.0.1,::1" : https_names), *rest = list;
    for (unsigned i = 0; i < INVITATION_NAMES_MAX && list[0] != '\0'; i++)
        names[i] = strsep(&rest, ",");
    int rv = ca_sign(a->dir, identity, names[0] != NULL ? names : NULL, bytes_str(q->request),
                     ADMISSION_DAYS, &crt, &why);
    free(list);
    buf_add(&crt, "", 1);
    if (rv == 0 && q->rows != NULL)
        why = record(a, q, replaces ? "issue" : "join", (const char *)crt.data, node_id);
    if (why == NULL) {
        note_certificate(a->dir, path);
        json_set_string(response, identity_kind_name(identity->kind), (const char *)crt.data);
    } else if (is_new && unlink(path) == 0) { /* The name may belong to another host. */
        (void)rmdir(dirname(path));
    }
    buf_deinit(&crt);
    free(path);
    return why;
}

/* Derive the identity in the mount's or gateway's certificate from the joining host's name, so that no host can
 * impersonate another. */
static char *host_identity(const struct join_request *q, struct identity *ret)
{
    char *uri = xasprintf(IDENTITY_SCHEME "%s/%s",
                          q->kind == IDENTITY_GATEWAY ? "gateway" : "mount", q->host);
    int rv = identity_parse(bytes_str(uri), ret);
    free(uri);
    if (rv == 0)
        return NULL;
    return refuse("invalid host name '%.64s': use only letters, digits, '.' and '-'", q->host);
}

/* Find the ID that an earlier attempt gave to this key, or choose a new one. */
static char *
node_identity(const struct admission *a, const struct join_request *q, struct identity *ret)
{
    char uri[IDENTITY_URI_BYTES_MAX + 1];
    uint64_t id = 0;
    for (size_t i = 0; i < json_array_size(q->rows); i++) {
        const json_t *row = json_array_get(q->rows, i);
        if (strncmp(field(row, "name"), "node/", strlen("node/")) == 0 &&
            strcmp(field(row, "key"), q->key) == 0)
            id = node_of(row);
    }
    if (id == 0 && ca_find(a->dir, IDENTITY_NODE, bytes_str(q->request), ret) == 0)
        id = ret->node_id;
    *ret = (struct identity){.kind = IDENTITY_NODE, .node_id = id != 0 ? id : next_id(a, q)};
    (void)snprintf(ret->name, sizeof ret->name, "%" PRIu64, ret->node_id);
    return admission_is_barred(q->rows, identity_name(ret, uri), q->key)
               ? refuse(ADMISSION_KEY_BARRED)
               : NULL;
}

/* Reject a Raft address that another member, possibly a dead one, already has. */
static char *check_address_free(const struct join_request *q, json_t *members, uint64_t own_id)
{
    size_t i;
    json_t *member;
    json_array_foreach(members, i, member) {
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
static char *admit(const struct admission *a, const struct join_request *q, json_t *response)
{
    struct invitation invitation;
    struct identity node = {0};
    bool is_retry;
    char *why = check_token(a, q, &invitation, &is_retry);
    if (why == NULL && q->raft != NULL)
        why = node_identity(a, q, &node);
    if (why == NULL && q->raft != NULL)
        why = check_address_free(q, q->members, node.node_id);
    if (why == NULL)
        why = claim_name(a, q);
    if (why == NULL && q->raft != NULL) {
        json_set_number(response, "id", node.node_id);
        why = add_certificate(a, q, &node, "", node.node_id, response);
    }
    if (why == NULL)
        why = add_certificate(a, q, &q->identity, invitation.https_names, node.node_id, response);
    if (why == NULL && invitation.https_names[0] != '\0')
        json_set_string(response, "names", invitation.https_names);
    if (why != NULL || is_retry)
        return why;
    char *dir = admission_invitations(a->dir);
    int rv = invitation_use(dir, &invitation, q->name, q->key);
    free(dir);
    return rv == 0 ? NULL : refuse(ADMISSION_NO_UPDATE ": %s", strerror(-rv));
}

/* Run admit() with the current registry, and again if it fails and the registry has changed: a
 * join through another node may have taken the node ID. */
static char *admit_with_retries(const struct admission *a, struct join_request *q, json_t *response)
{
    char *why = NULL;
    for (unsigned i = 0; i < ATTEMPTS_MAX; i++) {
        char *error = NULL;
        json_t *rows = a->rows != NULL ? a->rows(a->arg, &error) : NULL;
        bool is_same = i > 0 && (rows == NULL || json_equal(rows, q->rows));
        json_decref(q->rows);
        q->rows = rows;
        if (is_same) {
            free(error);
            break;
        }
        free(why);
        why = error != NULL ? error : admit(a, q, response);
        if (why == NULL || rows == NULL)
            break;
    }
    return why;
}

static char *check_request(const struct admission *a, struct join_request *q)
{
    struct invitation invitation;
    bool is_retry;
    char *why = host_identity(q, &q->identity);
    if (why != NULL)
        return why;
    q->name = identity_name(&q->identity, q->uri);
    q->key = ca_request_key(bytes_str(q->request), &why);
    if (why == NULL)
        why = check_token(a, q, &invitation, &is_retry);
    if (why == NULL)
        why = check_clock(a, q);
    if (why == NULL && q->raft != NULL)
        why = check_address(a, q->raft);
    if (why == NULL && q->raft != NULL)
        why = check_address(a, q->client);
    if (why == NULL && q->listens && a->reaches != NULL && !a->reaches(q->raft))
        why = refuse(
            ADMISSION_NO_ROUTE
            " %s: check that the name is right and that no firewall blocks the port, and retry",
            q->raft);
    return why;
}

static char *response(const struct admission *a, struct join_request *q, json_t *ret)
{
    char *why = check_request(a, q);
    if (why != NULL)
        return why;
    json_t *shared = q->raft != NULL ? a->shared(a->arg, &why) : json_object();
    if (shared == NULL)
        return why;
    (void)json_object_update(ret, shared);
    json_decref(shared);
    q->members = a->members(a->arg, &why); /* May be slow, so it runs before locking. */
    if (q->members == NULL)
        return why;
    char *dir = admission_invitations(a->dir);
    int fd = invitation_lock(dir);
    free(dir);
    why = fd < 0 ? refuse("the inviting host cannot read its invitations: %s", strerror(-fd))
                 : admit_with_retries(a, q, ret);
    if (fd >= 0)
        (void)close(fd);
    json_set(ret, "members", q->members);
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
        struct buf text = BUF_INIT;
        utf8_escape(&text, bytes_str(why)); /* A quoted field can be cut inside a character. */
        ret = json_pack("{s:i, s:s%}", "format", ADMISSION_FORMAT, "error", text.data, text.size);
        buf_deinit(&text);
    }
    free(why);
    free(q.key);
    json_decref(q.rows);
    json_decref(o);
    return ret;
}
