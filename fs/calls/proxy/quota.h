/* Limits on the connections to the mount's socket, and on their work in one turn.
 *
 * Each connection takes two descriptors, and all connections together may take half of the
 * descriptor limit.  One user may have half of the connections, up to PROXY_QUOTA_USER_MAX.  A
 * quarter of the connections is reserved for the first PROXY_QUOTA_RESERVED connections of each
 * user, so even several busy users cannot exclude the other users.
 *
 * A user who is at these limits must still be able to renew and release locks.  A client that does
 * only that (an *upkeep* client) may therefore use a separate reserve, whose size is an eighth of the
 * connections.  One user may have half of it, up to PROXY_QUOTA_UPKEEP_MAX.
 *
 * Whether a set of connections fits does not depend on their order.  All clients that were
 * connected before a daemon restart therefore fit again. */
#ifndef HOLDFAST_FS_CALLS_PROXY_QUOTA_H
#define HOLDFAST_FS_CALLS_PROXY_QUOTA_H

#include <stdint.h>
#include <sys/types.h>

#define PROXY_QUOTA_TOTAL_MAX  8192u
#define PROXY_QUOTA_USER_MAX   1024u
#define PROXY_QUOTA_RESERVED   8u
#define PROXY_QUOTA_UPKEEP_MAX 32u

struct proxy_quota {
    struct proxy_quota_user *users; /* uthash: the users that have a connection. */
    unsigned n_total;
    /* Number of connections beyond the first PROXY_QUOTA_RESERVED of each user. */
    unsigned n_shared;
    unsigned total_max;
    unsigned shared_max;
    unsigned user_max;
};

void proxy_quota_init(struct proxy_quota *q, uint64_t descriptors_max);

/* Initialize the reserve for upkeep clients that supplements the quota `regular`. */
void proxy_quota_init_upkeep(struct proxy_quota *q, const struct proxy_quota *regular);

/* Count a new connection.
 *
 * Return: NULL, or a message that names the exceeded quota.  The caller frees the message. */
char *proxy_quota_acquire(struct proxy_quota *q, uid_t uid);

/* Stop counting a connection that proxy_quota_acquire() admitted. */
void proxy_quota_release(struct proxy_quota *q, uid_t uid);

/* ---- The budget of one turn of the event loop ----
 *
 * A turn handles frames until they add up to PROXY_TURN_BYTES.  After that, each connection may
 * still handle a few small frames, so that busy clients do not delay another client's keepalive. */

#define PROXY_TURN_BYTES     (32u * 1024u)
#define PROXY_TURN_OWN_BYTES 1024u
#define PROXY_FRAME_OVERHEAD 128u /* What a frame counts in addition to its size. */

/* What all connections, or one connection, have spent. */
struct proxy_budget {
    uint64_t turn;
    size_t spent_bytes;
};

/* Count a frame in the turn `all->turn`.  Return: false if the frame must wait for a later turn. */
bool proxy_budget_spend(struct proxy_budget *all, struct proxy_budget *own, size_t size_bytes);

#endif
