/* The command line of holdfast-gateway. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CONFIG_OPTIONS_H
#define HOLDFAST_TOOLS_GATEWAY_CONFIG_OPTIONS_H

#include "raftstore/auth/rate.h"
#include "raftstore/base/address.h"
#include "raftstore/base/option_table.h"
#include "tools/gateway/config/fleetlock_slots.h"
#include "tools/gateway/config/origin.h"

#include <stdbool.h>
#include <stdint.h>

#define OPTIONS_EXIT_OK    0
#define OPTIONS_EXIT_START 1 /* Could not start. */
#define OPTIONS_EXIT_USAGE OPTION_EXIT_USAGE

#define AUDIENCES_MAX 32

struct options {
    struct address listen;
    /* Whom tokens must be made for; the last is NULL, and with no_auth the first. */
    const char *audiences[AUDIENCES_MAX + 1];
    const char *cluster;            /* Addresses of the nodes, with commas between. */
    const char *cluster_tls;        /* Directory with certificates; NULL = in the clear. */
    const char *jwks;               /* File or URL; NULL with no_auth. */
    const char *issuer;             /* Likewise. */
    const char *policy;             /* File; likewise. */
    const char *passwords;          /* File of names and passwords; NULL = none. */
    const char *jwks_ca;            /* PEM file: whom to trust as the JWKS' server; NULL = the
                                       system's. */
    const char *jwks_token_file;    /* Has a bearer token for that server; NULL = none. */
    const char *scope;              /* That each token must have; NULL = none. */
    const char *roles_claim;        /* Where a token's roles are; NULL = nowhere. */
    uint32_t leeway_s;              /* How far the issuer's clock may be off. */
    struct rate_limit rate_subject; /* Number 0 = no limit. */
    struct rate_limit rate_owner;   /* Per subject and owner_id; likewise. */
    struct rate_limit rate_failed;  /* Refused tokens per client's address; likewise. */
    bool strict_typ;                /* Only tokens of the type at+jwt. */
    const char *tls_cert;           /* PEM file with the chain; NULL = plain HTTP. */
    const char *tls_key;            /* PEM file. */
    const char *audit;              /* File for audit lines, "-" = standard error; NULL = none. */
    const char *otlp;               /* URL of a collector of spans; NULL = none. */
    const char *otlp_ca;            /* PEM file: whom to trust as that; NULL = the system's. */
    const char *otlp_headers;       /* File of headers for it; NULL = none. */
    double trace_ratio;             /* Share of the traces that begin here that is recorded;
                                       OTLP_RATIO_NONE = not said. */
    struct origins origins;         /* Whose web pages are served; not with no_auth. */
    struct fleet_slots fleetlock_slots;
    uint64_t fleetlock_lease_ms; /* Of a machine that reboots. */
    uint64_t terraform_lease_ms; /* Of a state. */
    bool no_auth;                /* Serve without tokens. */
    bool insecure;               /* Allow plain HTTP beyond loopback. */
    uint64_t timeout_ms;         /* Longest wait for an answer of the cluster. */
    uint64_t wait_max_ms;        /* Longest `wait` that a call may ask for. */
    uint64_t idle_timeout_ms;    /* Longest silence between two requests. */
    unsigned connections_max;    /* Open at once. */
};

/* Parse and check.
 *
 * Return: -1 go on with *ret; else an exit status: what there is to say has been said. */
int options_parse(int argc, char **argv, struct options *ret);

#endif
