/* A request whose authentication waits for a key fetch (jwks_source.h), for the verification of a
 * password (password_queue.h), or for a read of the cluster's users (cluster_users.h). */
#ifndef HOLDFAST_TOOLS_GATEWAY_TOKEN_AUTH_WAITER_H
#define HOLDFAST_TOOLS_GATEWAY_TOKEN_AUTH_WAITER_H

#include <stddef.h>
#include <sys/queue.h>

/* The result of a waiter's read of the cluster's users. */
enum auth_read { AUTH_READ_NONE, AUTH_READ_SUCCEEDED, AUTH_READ_FAILED };

/* The caller owns the waiter, and sets only `fn`. */
struct auth_waiter {
    void (*fn)(struct auth_waiter *waiter); /* Called from the loop, once for each wait. */
    LIST_ENTRY(auth_waiter) entry;
    bool waits;     /* True from the start of a wait until `fn` runs. */
    bool is_hashed; /* The password has been queued for verification against the local hashes. */
    enum auth_read read;
};

/* Cancel a wait for keys, so that `fn` is not called.  Safe if the waiter is not waiting. */
static inline void auth_waiter_cancel(struct auth_waiter *waiter)
{
    if (!waiter->waits)
        return;
    waiter->waits = false;
    LIST_REMOVE(waiter, entry);
}

#endif
