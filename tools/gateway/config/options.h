/* Parses and validates the options of holdfast-gateway. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CONFIG_OPTIONS_H
#define HOLDFAST_TOOLS_GATEWAY_CONFIG_OPTIONS_H

#include "raftstore/auth/rate.h"
#include "raftstore/base/address.h"
#include "raftstore/options/option_table.h"
#include "tools/gateway/config/fleetlock_slots.h"
#include "tools/gateway/config/origin.h"

#include <stdint.h>

#define OPTIONS_EXIT_OK    0
#define OPTIONS_EXIT_START 1 /* Startup failed. */
#define OPTIONS_EXIT_USAGE OPTION_EXIT_USAGE

#define AUDIENCES_MAX 32

struct options {
    struct address listen;
    /* Accepted access token audiences, NULL-terminated.  Empty with no_auth. */
    const char *audiences[AUDIENCES_MAX + 1];
    const char *cluster; /* Comma-separated node addresses. */
    /* Directory of the TLS certificates for connections to the nodes; NULL for plaintext. */
    const char *cluster_tls;
    /* File or URL of the keys (JWKS) that verify access tokens; NULL if tokens are not used. */
    const char *jwks;
    const char *issuer; /* Required token issuer; NULL if tokens are not used. */
    /* Authorization policy file; may be NULL without access tokens and local users. */
    const char *policy;
    const char *passwords;       /* File of user names and passwords, or NULL. */
    const char *jwks_ca;         /* CA file for the JWKS server; NULL for the system CAs. */
    const char *jwks_token_file; /* File with a bearer token for the JWKS server, or NULL. */
    const char *scope;           /* Scope that every access token must have, or NULL. */
    const char *roles_claim;     /* Token claim that lists the subject's roles, or NULL. */
    uint32_t leeway_s;           /* Allowed clock skew of the token issuer. */
    /* Rate limit on the requests of each authenticated subject; unlimited if its `number` is 0. */
    struct rate_limit rate_subject;
    /* Rate limit on acquires, renewals and releases for each subject and owner_id; unlimited if its
     * `number` is 0. */
    struct rate_limit rate_owner;
    /* Rate limit on failed authentications for each client address; unlimited if its `number` is
     * 0. */
    struct rate_limit rate_failed;
    /* Accept only access tokens whose JWT "typ" header is at+jwt (RFC 9068). */
    bool strict_typ;
    const char *tls_cert;     /* PEM certificate chain; NULL for plaintext HTTP. */
    const char *tls_key;      /* PEM private key file. */
    const char *audit;        /* Audit log file, "-" for standard error, or NULL. */
    const char *otlp;         /* URL of the OTLP span collector, or NULL. */
    const char *otlp_ca;      /* CA file for the OTLP collector; NULL for the system CAs. */
    const char *otlp_headers; /* File of HTTP headers for the OTLP collector, or NULL. */
    double trace_ratio;       /* Fraction of new traces to sample; OTLP_RATIO_NONE if unset. */
    struct origins origins;   /* Allowed CORS origins; empty with no_auth. */
    struct fleetlock_slot_table fleetlock_slots;
    uint64_t fleetlock_lease_ms; /* Lease duration of a FleetLock reboot slot. */
    uint64_t terraform_lease_ms; /* Lease duration of a Terraform state lock. */
    bool no_auth;                /* Disable authentication. */
    bool expose_unauthenticated; /* With no_auth: allow any listen address and Host header. */
    bool insecure;               /* Allow plaintext HTTP on non-loopback addresses. */
    uint64_t timeout_ms;         /* Timeout for cluster requests. */
    uint64_t wait_max_ms;        /* Maximum `wait` that a request may specify. */
    uint64_t idle_timeout_ms;    /* Maximum idle time between requests on a connection. */
    unsigned connections_max;    /* Maximum number of open connections. */
    size_t buffer_bytes_max;     /* Limit on large bodies and unsent responses; not an option. */
};

/* Parse and validate the options.
 *
 * Return: -1 if the program should continue with *ret.  Otherwise an exit status; any message has
 * already been printed. */
int options_parse(int argc, char **argv, struct options *ret);

#endif
