/* The gateway's copy of the cluster's users, and the requests that wait for it to be confirmed.
 *
 * A login that the copy lacks may be newer than the copy.  Its request therefore waits for a
 * linearizable read that begins after the request arrived, and gets 401 only if that read succeeds.
 * The copy never expires, so a known login needs no read.
 *
 * This module does no I/O.  server/user_sync.h performs the reads, one at a time. */
#ifndef HOLDFAST_TOOLS_GATEWAY_TOKEN_CLUSTER_USERS_H
#define HOLDFAST_TOOLS_GATEWAY_TOKEN_CLUSTER_USERS_H

#include "raftstore/base/bytes.h"
#include "tools/gateway/token/auth_waiter.h"

#include <jansson.h>

LIST_HEAD(cluster_users_waiters, auth_waiter);

/* Start with all other members zero. */
struct cluster_users {
    size_t waiters_max;
    void (*on_wait)(void *arg); /* Called when a request starts to wait; must not wake it. */
    void *arg;

    json_t *copy; /* The content of QueryReply.users; NULL while the users are unknown. */
    struct cluster_users_waiters current; /* Wait for the read in flight. */
    struct cluster_users_waiters next;    /* Arrived after that read began. */
    size_t n_waiters;
};

/* Return the paths of the user with this name and password digest, as a JSON array of strings, or
 * NULL if the copy has no such login.  The result is valid until the copy is replaced. */
const json_t *
cluster_users_paths(const struct cluster_users *users, struct bytes name, const char *digest);

/* Return the copy's string for `name`, or empty if there is no such user. */
struct bytes cluster_users_find_name(const struct cluster_users *users, struct bytes name);

/* Replace the copy, and take ownership of the new one.  NULL frees it. */
void cluster_users_replace(struct cluster_users *users, json_t *copy);

/* Wait for the next read that begins.  waiter->read has its result when waiter->fn runs.
 * Return: false if too many requests are waiting; the waiter is then not called. */
bool cluster_users_await(struct cluster_users *users, struct auth_waiter *waiter);

/* Return true if a request waits for a read that has not begun. */
bool cluster_users_need_read(const struct cluster_users *users);

void cluster_users_begin_read(struct cluster_users *users);

/* Wake the waiters of the read, after the copy has been updated.  A failure also wakes the later
 * waiters, so that no request waits for two timeouts. */
void cluster_users_end_read(struct cluster_users *users, bool has_succeeded);

#endif
