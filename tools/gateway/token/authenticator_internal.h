/* State that the files of the authenticator share: authenticator.c (lifecycle), credentials.c
 * (authentication), permissions.c (authorization) and request_rates.c (rate limits). */
#ifndef HOLDFAST_TOOLS_GATEWAY_TOKEN_AUTHENTICATOR_INTERNAL_H
#define HOLDFAST_TOOLS_GATEWAY_TOKEN_AUTHENTICATOR_INTERNAL_H

#include "raftstore/auth/login.h"
#include "raftstore/auth/passwords.h"
#include "tools/gateway/token/authenticator.h"
#include "tools/gateway/token/password_queue.h"
#include "tools/gateway/token/token_cache.h"

/* An authenticated HTTP client. Its subject (the name that the policy matches) comes from the token
 * or the login, and is empty if authentication is disabled. */
struct authenticator_caller {
    unsigned n_refs;
    struct token *token; /* The verified access token, referenced; NULL = no token. */
    char *name;          /* User name of a password login; owned; or NULL. */
    /* Digest of the password of one of the cluster's users; otherwise "". */
    char digest[LOGIN_DIGEST_BYTES + 1];
    int64_t end_s;
};

struct authenticator {
    uv_loop_t *loop;
    struct authenticator_config config;
    bool enabled;             /* Tokens, passwords or the cluster's users are accepted. */
    struct jwks_source *keys; /* Keys that verify tokens; NULL if tokens are not configured. */
    struct token_cache *tokens;
    struct passwords *passwords; /* The loaded password file; NULL if none is configured. */
    /* Verifies passwords against hashes; NULL without a password file, and once it is closed. */
    struct password_queue *verifications;
    struct policy *policy;
    /* Set of the digests of cluster logins that the current local hashes have rejected. */
    json_t *not_local;
    struct rate_table *subjects; /* Rate limit buckets per subject; NULL = no limit. */
    struct rate_table *owners;   /* Rate limit buckets per subject and owner_id; NULL = no limit. */
    /* Rate limit buckets for failed logins per client address, and per address and user name;
     * NULL = no limit. */
    struct rate_table *failed;
    /* Recent successful password logins by address and user name. These users are exempt from the
     * limit on failed logins; see accept_password(). */
    struct rate_table *logins;
    struct authenticator_counts counts;
    struct buf key; /* Scratch buffer for rate limit keys. */
    uv_work_t work; /* Reloads the policy and the passwords. */
    bool reloading;
    bool reload_pending; /* Reload again when the running reload finishes. */
    bool closing;
    bool keys_closed;
    struct policy *read; /* Set by the worker: the new policy, or NULL. */
    char *message;       /* Set by the worker: why the policy failed to load. */
    struct passwords *passwords_read;
    char *passwords_message;
    void (*closed)(void *arg);
    void *closed_arg;
};

/* Fill in a refusal with a Bearer challenge (RFC 6750, section 3).
 * @error: NULL if no token was sent.
 * Return: 1. */
int authenticator_challenge(struct authenticator_refusal *r,
                            unsigned status,
                            const char *error,
                            const char *detail);

/* Return the current paths of a cluster user; NULL for another caller, or if the login has ended. */
const json_t *authenticator_caller_paths(const struct authenticator *a,
                                         const struct authenticator_caller *caller);

/* Callback of the password queue; `arg` is the authenticator. */
password_queue_fn authenticator_on_verified;

#endif
