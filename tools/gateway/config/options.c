#include "tools/gateway/config/options.h"

#include "raftstore/auth/jwt.h"
#include "raftstore/auth/openid.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/duration.h"
#include "raftstore/base/option_reader.h"
#include "raftstore/base/protocol.h"
#include "raftstore/base/trace.h"
#include "raftstore/base/version.h"
#include "raftstore/telemetry/otel_variables.h"
#include "raftstore/telemetry/otlp.h"

#include <stdio.h>
#include <string.h>

#define TIMEOUT_MS  5000
#define WAIT_MAX_MS 3600000
/* Default of --idle-timeout.  It is longer than proxies keep idle connections: one hour for Envoy,
 * up to 4000 s for AWS. */
#define IDLE_TIMEOUT_MS 7200000
#define CONNECTIONS_MAX 16384
#define LEASE_MS_MIN    UINT64_C(60000)
/* Default lease duration for Terraform and FleetLock clients, which cannot renew. */
#define LEASE_MS UINT64_C(86400000)

static const char help_head[] =
    "Usage: holdfast-gateway --listen HOST:PORT --cluster HOST:PORT,... [OPTION]...\n"
    "           [--jwks FILE-OR-URL] --issuer ISS --audience AUD --policy FILE\n"
    "       holdfast-gateway --listen HOST:PORT --cluster HOST:PORT,... [OPTION]...\n"
    "           --passwords FILE --policy FILE\n"
    "       holdfast-gateway --listen HOST:PORT --cluster HOST:PORT,... [OPTION]...\n"
    "           --no-auth\n"
    "Serve the HTTP API of a Holdfast cluster.  Gateways are interchangeable.\n"
    "\n"
    "Options, with defaults in parentheses:\n";

static const char help_tail[] =
    "\n"
    "The gateway runs in the foreground, logs to standard error, and notifies systemd\n"
    "when ready.  On SIGTERM or SIGINT it finishes accepted requests and exits.  A\n"
    "second signal makes it exit immediately.\n"
    "\n"
    "Exit status: 0 stopped on request; 1 could not start; 2 invalid options.\n"
    "\n"
    "See holdfast-gateway(8) for details.\n";

enum {
    OPT_LISTEN = OPTION_ID_FIRST,
    OPT_CLUSTER,
    OPT_CLUSTER_TLS,
    OPT_JWKS,
    OPT_ISSUER,
    OPT_AUDIENCE,
    OPT_POLICY,
    OPT_PASSWORDS,
    OPT_JWKS_CA,
    OPT_JWKS_TOKEN_FILE,
    OPT_SCOPE,
    OPT_ROLES_CLAIM,
    OPT_LEEWAY,
    OPT_RATE_SUBJECT,
    OPT_RATE_OWNER,
    OPT_RATE_FAILED,
    OPT_STRICT_TYP,
    OPT_ALLOW_ORIGIN,
    OPT_NO_AUTH,
    OPT_EXPOSE_UNAUTHENTICATED,
    OPT_TLS_CERT,
    OPT_TLS_KEY,
    OPT_INSECURE,
    OPT_TIMEOUT,
    OPT_WAIT_MAX,
    OPT_IDLE_TIMEOUT,
    OPT_CONNECTIONS_MAX,
    OPT_FLEETLOCK_SLOTS,
    OPT_FLEETLOCK_LEASE,
    OPT_TERRAFORM_LEASE,
    OPT_AUDIT,
    OPT_OTLP,
    OPT_OTLP_CA,
    OPT_OTLP_HEADERS,
    OPT_TRACE_RATIO,
    OPT_LOG_LEVEL,
    OPT_CONFIG,
    OPT_CHECK,
    OPT_VERSION,
    OPT_HELP,
    OPT_END,
};

static const struct option_row rows[] = {
    {OPT_CONFIG, "config", "FILE", "read options from FILE; the command line overrides",
     OPTION_COMMAND_LINE_ONLY},
    {OPT_CHECK, "check", NULL, "check the options and their files, then exit",
     OPTION_COMMAND_LINE_ONLY},
    {OPT_LISTEN, "listen", "HOST:PORT", "listen on this address"},
    {OPT_CLUSTER, "cluster", "HOST:PORT,...", "connect to the nodes at these client addresses"},
    {OPT_CLUSTER_TLS, "tls", "DIR", "use TLS to the nodes, with the certificates in DIR"},
    {OPT_JWKS, "jwks", "FILE-OR-URL", "verify tokens with these keys (discover from ISS)"},
    {OPT_JWKS_CA, "jwks-ca", "FILE", "trust these CAs for the JWKS URL (system CAs)"},
    {OPT_JWKS_TOKEN_FILE, "jwks-token-file", "FILE",
     "send this bearer token to the JWKS server (none)"},
    {OPT_ISSUER, "issuer", "ISS", "require this issuer in access tokens"},
    {OPT_AUDIENCE, "audience", "AUD", "accept tokens for this audience; repeatable", OPTION_LIST},
    {OPT_SCOPE, "scope", "SCOPE", "require this scope in access tokens (none)"},
    {OPT_STRICT_TYP, "strict-typ", NULL, "accept only tokens of type at+jwt (RFC 9068)"},
    {OPT_LEEWAY, "leeway", "DURATION", "allow this much clock skew of the issuer (30s)"},
    {OPT_POLICY, "policy", "FILE", "authorize with this policy; see holdfast-policy(5)"},
    {OPT_PASSWORDS, "passwords", "FILE", "accept the NAME:PASSWORD pairs in FILE (none)"},
    {OPT_ROLES_CLAIM, "roles-claim", "NAME", "read roles from this token claim (none)"},
    {OPT_ALLOW_ORIGIN, "allow-origin", "ORIGIN",
     "allow CORS requests from ORIGIN (none); repeatable", OPTION_LIST},
    {OPT_NO_AUTH, "no-auth", NULL, "disable authentication; loopback only"},
    {OPT_EXPOSE_UNAUTHENTICATED, "expose-unauthenticated", NULL,
     "with --no-auth: serve other hosts too; for tests"},
    {OPT_RATE_SUBJECT, "rate-subject", "RATE",
     "limit requests per subject, as in 100/s:200 (none)"},
    {OPT_RATE_OWNER, "rate-owner", "RATE", "limit changes per subject and owner_id (none)"},
    {OPT_RATE_FAILED, "rate-failed", "RATE", "limit bad tokens per address, or 'off' (20/s:200)"},
    {OPT_TLS_CERT, "tls-cert", "FILE", "serve HTTPS with this certificate chain (PEM)"},
    {OPT_TLS_KEY, "tls-key", "FILE", "use this private key for HTTPS (PEM)"},
    {OPT_INSECURE, "insecure", NULL, "allow plaintext HTTP on non-loopback addresses"},
    {OPT_TIMEOUT, "timeout", "DURATION", "set the timeout for cluster requests (5s)"},
    {OPT_WAIT_MAX, "wait-max", "DURATION", "limit how long a request may wait for a lock (1h)"},
    {OPT_IDLE_TIMEOUT, "idle-timeout", "DURATION",
     "close connections that are idle this long (2h)"},
    {OPT_CONNECTIONS_MAX, "connections-max", "N", "limit the number of open connections (16384)"},
    {OPT_FLEETLOCK_SLOTS, "fleetlock-slots", "[GROUP=]N",
     "allow N concurrent reboots per group (1)", OPTION_LIST},
    {OPT_FLEETLOCK_LEASE, "fleetlock-lease", "DURATION", "set the lease of a reboot slot (1d)"},
    {OPT_TERRAFORM_LEASE, "terraform-lease", "DURATION",
     "set the lease of a Terraform state lock (1d)"},
    {OPT_AUDIT, "audit", "FILE", "append a line for each denial and policy change"},
    {OPT_OTLP, "otlp", "URL", "send spans to this collector (OTLP/HTTP, JSON)"},
    {OPT_OTLP_CA, "otlp-ca", "FILE", "trust these CAs for the collector (system CAs)"},
    {OPT_OTLP_HEADERS, "otlp-headers", "FILE", "send the HTTP headers in FILE to the collector"},
    {OPT_TRACE_RATIO, "trace-ratio", "N", "sample this fraction of new traces, 0 to 1 (0)"},
    {OPT_LOG_LEVEL, "log-level", "LEVEL", "log at level error, warn, info or debug (info)"},
    {OPT_VERSION, "version", NULL, "print the version", OPTION_COMMAND_LINE_ONLY},
    {OPT_HELP, "help", NULL, "print this text", OPTION_COMMAND_LINE_ONLY},
    {0},
};

static int help(void)
{
    (void)fputs(help_head, stdout);
    option_table_print(rows, "  --", ' ');
    (void)fputs(help_tail, stdout);
    return OPTIONS_EXIT_OK;
}

static int duration(const char *name, const char *text, uint64_t max_ms, uint64_t *ret_ms)
{
    uint64_t ms;
    if (duration_parse(bytes_str(text), true, &ms) < 0 || ms == 0 || ms > max_ms)
        return option_refuse("--%s %s: must be a duration such as 5s or 1h30m", name, text);
    *ret_ms = ms;
    return -1;
}

/* Parse the lease duration for Terraform or FleetLock clients, which cannot renew.  A value below
 * one minute is rejected as a likely typo. */
static int lease(const char *name, const char *text, uint64_t *ret_ms)
{
    uint64_t ms;
    if (duration_parse(bytes_str(text), true, &ms) < 0 || ms < LEASE_MS_MIN || ms > LOCK_TTL_MS_MAX)
        return option_refuse("--%s %s: must be a duration from 1m to 30d, such as 6h", name, text);
    *ret_ms = ms;
    return -1;
}

static int rate(const char *name, const char *text, struct rate_limit *ret)
{
    if (rate_limit_parse(text, ret) < 0)
        return option_refuse("--%s %s: must be NUMBER[/s|/m|/h][:BURST], such as 50/s:100", name,
                             text);
    return -1;
}

/* Return the field that stores a plain string option, or NULL for any other option. */
static const char **plain_option(int option, struct options *o)
{
    switch (option) {
    case OPT_CLUSTER:
        return &o->cluster;
    case OPT_CLUSTER_TLS:
        return &o->cluster_tls;
    case OPT_JWKS:
        return &o->jwks;
    case OPT_ISSUER:
        return &o->issuer;
    case OPT_POLICY:
        return &o->policy;
    case OPT_PASSWORDS:
        return &o->passwords;
    case OPT_JWKS_CA:
        return &o->jwks_ca;
    case OPT_JWKS_TOKEN_FILE:
        return &o->jwks_token_file;
    case OPT_SCOPE:
        return &o->scope;
    case OPT_ROLES_CLAIM:
        return &o->roles_claim;
    case OPT_TLS_CERT:
        return &o->tls_cert;
    case OPT_TLS_KEY:
        return &o->tls_key;
    case OPT_AUDIT:
        return &o->audit;
    case OPT_OTLP:
        return &o->otlp;
    case OPT_OTLP_CA:
        return &o->otlp_ca;
    case OPT_OTLP_HEADERS:
        return &o->otlp_headers;
    default:
        return NULL;
    }
}

/* Append a value to the list of accepted audiences. */
static int add_audience(const char *value, struct options *o)
{
    unsigned n = 0;
    while (o->audiences[n] != NULL)
        n++;
    if (value[0] == '\0')
        return option_refuse("--audience: the value is empty");
    if (n == AUDIENCES_MAX)
        return option_refuse("--audience %s: too many audiences: the maximum is %d", value,
                             AUDIENCES_MAX);
    o->audiences[n] = value;
    return -1;
}

static const char *name_of(int option)
{
    const struct option_row *row = rows;
    while (row->id != option)
        row++;
    return row->name;
}

static int one_option(int option, const char *value, struct options *o)
{
    uint64_t n;
    const char *error;
    const char **plain = plain_option(option, o);
    if (plain != NULL) {
        *plain = value;
        return value[0] != '\0' ? -1 : option_refuse("--%s: the value is empty", name_of(option));
    }
    switch (option) {
    case OPT_LISTEN:
        if (address_parse(value, &o->listen) < 0 || o->listen.is_unix)
            return option_refuse("--listen %s: must be HOST:PORT", value);
        return -1;
    case OPT_AUDIENCE:
        return add_audience(value, o);
    case OPT_ALLOW_ORIGIN:
        error = origins_add(&o->origins, value);
        return error == NULL ? -1 : option_refuse("--allow-origin %s: %s", value, error);
    case OPT_NO_AUTH:
        o->no_auth = true;
        return -1;
    case OPT_EXPOSE_UNAUTHENTICATED:
        o->expose_unauthenticated = true;
        return -1;
    case OPT_INSECURE:
        o->insecure = true;
        return -1;
    case OPT_TIMEOUT:
        return duration("timeout", value, 600000, &o->timeout_ms);
    case OPT_WAIT_MAX:
        return duration("wait-max", value, UINT64_C(86400000), &o->wait_max_ms);
    case OPT_IDLE_TIMEOUT:
        return duration("idle-timeout", value, UINT64_C(86400000), &o->idle_timeout_ms);
    case OPT_LEEWAY:
        if (duration_parse(bytes_str(value), true, &n) < 0 || n > JWT_LEEWAY_S_MAX * 1000u)
            return option_refuse("--leeway %s: must be a duration up to 5m", value);
        o->leeway_s = (uint32_t)(n / 1000);
        return -1;
    case OPT_FLEETLOCK_SLOTS:
        error = fleetlock_slots_add(&o->fleetlock_slots, value);
        return error == NULL ? -1 : option_refuse("--fleetlock-slots %s: %s", value, error);
    case OPT_FLEETLOCK_LEASE:
        return lease("fleetlock-lease", value, &o->fleetlock_lease_ms);
    case OPT_TERRAFORM_LEASE:
        return lease("terraform-lease", value, &o->terraform_lease_ms);
    case OPT_RATE_SUBJECT:
        return rate("rate-subject", value, &o->rate_subject);
    case OPT_RATE_OWNER:
        return rate("rate-owner", value, &o->rate_owner);
    case OPT_RATE_FAILED:
        if (strcmp(value, "off") != 0)
            return rate("rate-failed", value, &o->rate_failed);
        o->rate_failed = (struct rate_limit){0};
        return -1;
    case OPT_STRICT_TYP:
        o->strict_typ = true;
        return -1;
    case OPT_CONNECTIONS_MAX:
        if (number_parse(bytes_str(value), &n) < 0 || n < 16 || n > 1000000)
            return option_refuse("--connections-max %s: must be a number from 16 to 1000000",
                                 value);
        o->connections_max = (unsigned)n;
        return -1;
    case OPT_TRACE_RATIO:
        if (trace_ratio_parse(value, &o->trace_ratio) < 0)
            return option_refuse("--trace-ratio %s: must be a number from 0 to 1", value);
        return -1;
    case OPT_LOG_LEVEL:
        return option_log_level(value);
    case OPT_CONFIG: /* The option reader handles --config and --check itself. */
    case OPT_CHECK:
        return -1;
    case OPT_VERSION:
        (void)printf("holdfast-gateway %s\n", version_text());
        return OPTIONS_EXIT_OK;
    case OPT_HELP:
        return help();
    default:
        return OPTIONS_EXIT_USAGE;
    }
}

/* ---- Constraints between options --------------------------------------------------------- */

static int rule_addresses(const struct options *o)
{
    int code = -1;
    if (o->listen.host[0] == '\0' && !option_reader_refused("listen"))
        code = option_refuse("--listen is missing: specify the HOST:PORT to listen on");
    if (code < 0 && o->cluster == NULL && !option_reader_refused("cluster"))
        code = option_refuse("--cluster is missing: specify the addresses of the nodes");
    return code;
}

/* Check the authentication options.  --passwords makes access tokens optional, but the token
 * options must still be given together. */
static int rule_tokens(const struct options *o)
{
    const char *const values[] = {o->jwks, o->issuer, o->audiences[0], o->policy};
    static const char *const names[] = {"--jwks", "--issuer", "--audience", "--policy"};
    bool has_tokens = values[0] != NULL || values[1] != NULL || values[2] != NULL;
    bool needs_tokens = has_tokens || o->passwords == NULL;
    int code = -1;
    for (unsigned i = 0; i < 4 && code < 0; i++) {
        if (o->no_auth && values[i] != NULL)
            code = option_refuse("--no-auth and %s exclude each other", names[i]);
        if (!o->no_auth && values[i] == NULL && (needs_tokens || i == 3) &&
            !option_reader_refused(names[i] + 2))
            code =
                option_refuse("%s is missing: authentication needs --policy with either --issuer "
                              "and --audience or --passwords; on loopback, --no-auth disables it",
                              names[i]);
    }
    if (code < 0 && o->no_auth && o->passwords != NULL)
        code = option_refuse("--no-auth and --passwords exclude each other");
    return code;
}

static int rule_origins(const struct options *o)
{
    if (o->no_auth && origins_some(&o->origins))
        return option_refuse("--allow-origin needs access tokens: with --no-auth a web page could "
                             "acquire and break locks through a visitor's browser");
    return -1;
}

static bool is_beyond_loopback(const struct options *o)
{
    return o->listen.host[0] != '\0' && !address_is_loopback(&o->listen);
}

static int rule_no_auth(const struct options *o)
{
    if (o->expose_unauthenticated && !o->no_auth)
        return option_refuse("--expose-unauthenticated requires --no-auth");
    if (o->no_auth && !o->expose_unauthenticated && is_beyond_loopback(o))
        return option_refuse("--no-auth serves on loopback only: any client that reaches %s could "
                             "acquire, break and read every lock",
                             o->listen.host);
    return -1;
}

static int rule_spans(const struct options *o)
{
    const char *error = NULL;
    option_reader_locate("otlp", 0);
    if (o->otlp != NULL && otlp_check_url(o->otlp, o->insecure, &error) < 0)
        return option_refuse_url("otlp", o->otlp, error);
    if (o->otlp == NULL && !otel_wants_spans() &&
        (o->otlp_ca != NULL || o->otlp_headers != NULL || o->trace_ratio > 0))
        return option_refuse("--otlp-ca, --otlp-headers and --trace-ratio require --otlp");
    return -1;
}

static int rule_https(const struct options *o)
{
    if ((o->tls_cert == NULL) != (o->tls_key == NULL))
        return option_refuse("--tls-cert and --tls-key must be given together");
    if (o->tls_cert == NULL && !o->insecure && is_beyond_loopback(o))
        return option_refuse("%s is not a loopback address: specify --tls-cert and --tls-key, or "
                             "--insecure if a proxy terminates TLS",
                             o->listen.host);
    return -1;
}

static int (*const rules[])(const struct options *o) = {
    rule_addresses, rule_tokens, rule_origins, rule_no_auth, rule_spans, rule_https,
};

int options_parse(int argc, char **argv, struct options *ret)
{
    const char *value;
    int option, code;
    *ret = (struct options){
        .timeout_ms = TIMEOUT_MS,
        .leeway_s = JWT_LEEWAY_S_DEFAULT,
        .wait_max_ms = WAIT_MAX_MS,
        .idle_timeout_ms = IDLE_TIMEOUT_MS,
        .connections_max = CONNECTIONS_MAX,
        .fleetlock_lease_ms = LEASE_MS,
        .terraform_lease_ms = LEASE_MS,
        .trace_ratio = OTLP_RATIO_NONE,
        .rate_failed = {.number = 20, .period_ns = NS_PER_S, .burst = 200},
    };
    option_reader_open(rows, argc, argv);
    while ((code = option_reader_next(&option, &value)) < 0 && option != 0) {
        code = one_option(option, value, ret);
        if (code >= 0)
            break;
    }
    if (code < 0 && !ret->no_auth && ret->jwks == NULL && ret->issuer != NULL)
        ret->jwks = openid_configuration_url(ret->issuer); /* Never freed. */
    for (unsigned i = 0; i < sizeof rules / sizeof rules[0] && code < 0; i++) {
        option_reader_locate(NULL, 0);
        code = rules[i](ret);
    }
    return code;
}
