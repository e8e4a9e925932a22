/* Client-side tracking of a lease: its local deadline, auto-renewal and loss notification.
 *
 * A holder must stop relying on a lease at its local deadline, even if the cluster is unreachable.
 * This object runs that timer, optionally renews within a third of the ttl, and calls `on_lost`
 * exactly once: at the deadline or when the cluster reports that the hold has ended. If a renewal
 * may still succeed after that, the lease is released. A client with a grace period lets the lease
 * expire instead, because its holder may still be running. Free all leases before their client. */
#ifndef HOLDFAST_CLIENT_LEASE_H
#define HOLDFAST_CLIENT_LEASE_H

#include "raftstore/client/client.h"

struct client_lease;

/* Start tracking a granted lease.
 * @path: copied. @token, ttl_ms, deadline_boot_ns: from the result of the grant.
 * @keep: enable auto-renewal.
 * @on_lost: `reason` is LOCK_EXPIRED (local deadline) or the cluster's code, such as LOCK_BROKEN.
 */
struct client_lease *
client_lease_new(struct client *c,
                 struct bytes path,
                 uint64_t token,
                 uint64_t ttl_ms,
                 uint64_t deadline_boot_ns,
                 bool keep,
                 void (*on_lost)(void *arg, struct client_lease *l, uint32_t reason),
                 void *arg);

/* Treat the last client_config.grace_ms of the lease's ttl as the grace period: renew the lease and
 * report its loss that much earlier.  Call once, right after client_lease_new().  A lease that was
 * acquired with a lock-delay (a time after expiry in which the cluster does not grant the lock
 * again) does not need this. */
void client_lease_reserve_grace(struct client_lease *l);

/* Return the CLOCK_BOOTTIME by which the holder must have stopped if the lease is lost now.  Also
 * valid after the loss.
 *
 * @grace_ms: the reserved grace period, or the lease's lock-delay. */
uint64_t client_lease_grace_end_boot_ns(const struct client_lease *l, uint64_t grace_ms);

/* Extra TTL that a lease gets when auto-renewal starts.  A renewal cannot add a lock-delay, so
 * a lease that was acquired without one gets its grace period in this way.  Only a new TTL of the
 * holder removes the margin, because another client with the token may rely on the reported expiry. */
struct client_lease_margin {
    uint64_t grace_ms; /* Added to the TTL.  The loss is reported this long before the expiry. */
    uint64_t default_ttl_ms, kept_ttl_ms; /* The second replaces the first, unless it is 0. */
};

/* Set the margin.  Auto-renewal requests it whenever the lease lacks it. */
void client_lease_set_margin(struct client_lease *l, struct client_lease_margin margin);

/* Return the TTL to send in a renewal, including any margin.  Unless the result is 0, which keeps
 * the current TTL, the caller must pass it to client_lease_shorten().
 * @ttl_ms: the TTL that the holder requests; 0 = unchanged.
 * @will_keep: auto-renewal starts if this renewal succeeds. */
uint64_t client_lease_request_ttl(struct client_lease *l, uint64_t ttl_ms, bool will_keep);

/* The state that a restarted process needs to resume tracking a lease. */
struct client_lease_state {
    uint64_t ttl_ms;
    uint64_t until_boot_ns; /* Local deadline according to the latest grant or renewal. */
    uint64_t stamp_ns;      /* Cluster time of the latest renewal; 0 = none. */
    uint64_t cap_boot_ns;   /* Earliest expiry that a pending renewal may cause; 0 = none. */
    /* How often cluster time had gone backwards (the cluster was recreated or restored) when
     * stamp_ns was set. */
    uint64_t n_clusters;
    uint64_t cap_ttl_ms;  /* The shortest TTL of a pending renewal; 0 = unknown. */
    uint64_t own_ttl_ms;  /* ttl_ms without the margin; 0 = the same. */
    uint64_t reserved_ms; /* The margin's grace period, which follows both deadlines above. */
};

/* Return the state to save. The lease must not be lost. */
struct client_lease_state client_lease_state(const struct client_lease *l);

/* Restore saved state. Call right after client_lease_new(). */
void client_lease_resume(struct client_lease *l, const struct client_lease_state *state);

/* Set a callback for changes of client_lease_state(). It receives the lease's `arg`. */
void client_lease_on_change(struct client_lease *l, void (*on_change)(void *arg));

/* Set a callback that returns true while the holder awaits a command that replaces the lease.  A refused
 * renewal is then retried instead of counting as a loss, because its result can precede that command's
 * after a reconnection.  The deadline still applies.  The callback receives the lease's `arg`. */
void client_lease_set_replacement_check(struct client_lease *l, bool (*is_replacing)(void *arg));

/* Set a callback that returns true while only the holder may release the lease.  Automatic renewals
 * then carry client_keep_mark(), and one is sent when the cluster begins to accept that mark. */
void client_lease_set_keep_check(struct client_lease *l, bool (*is_kept)(void *arg));

/* Return the Command.handover for such a lease: LOCK_HANDOVER_KEEP, or 0 below LOCK_LEVEL_STOPS. */
uint32_t client_keep_mark(const struct client *c);

/* Stop tracking the lease without releasing it. Accepts NULL. */
void client_lease_free(struct client_lease *l);

/* Enable or disable auto-renewal. */
void client_lease_keep(struct client_lease *l, bool keep);

/* Return the cluster time from which a renewal's TTL runs.  Unlike the timestamp of its command,
 * this time increases with every renewal of a lease. */
uint64_t client_lease_start_ns(uint64_t deadline_ns, uint64_t ttl_ms);

/* Apply a renewal that this object did not send. Ignored if the lease is lost or the deadline is 0.
 * @stamp_ns: see client_lease_start_ns(). Responses may be reordered, so older ones are ignored. 0
 * = apply as the current state. */
void client_lease_renewed(struct client_lease *l,
                          uint64_t stamp_ns,
                          uint64_t ttl_ms,
                          uint64_t deadline_boot_ns);

/* Pass the result of a renewal that this object did not send, so that a denial is remembered. */
void client_lease_note_denial(struct client_lease *l, const struct client_result *r);

/* Return the cluster's error message if it has denied a renewal since the last successful one, or
 * else NULL.  A denial does not end the lease: it is valid until its deadline, and auto-renewal
 * continues, because the policy may change again.  Also valid after the loss. */
const char *client_lease_denial(const struct client_lease *l);

/* Call before sending a renewal with a new ttl, which may shorten the lease. Until its response
 * arrives, the local deadline is at most `ttl_ms` from now, because other renewals may execute
 * before it. The caller must then call client_lease_shortened() or free the lease. */
void client_lease_shorten(struct client_lease *l, uint64_t ttl_ms);

enum client_lease_outcome {
    /* The renewal succeeded, and its result was passed to client_lease_renewed(). */
    CLIENT_LEASE_RENEWED,
    CLIENT_LEASE_NOT_RENEWED, /* The renewal was refused or certainly never sent. */
    CLIENT_LEASE_UNKNOWN,     /* The renewal may have executed or may still execute. */
};

/* Report the outcome of a renewal announced with client_lease_shorten().  After an unknown outcome,
 * the local deadline stays limited by that renewal's ttl until a renewal succeeds that certainly
 * executed later. */
void client_lease_shortened(struct client_lease *l, enum client_lease_outcome outcome);

/* Update the path after the lock was renamed. */
void client_lease_moved(struct client_lease *l, struct bytes path);

/* Return the cluster time of the latest renewal; 0 if there was none. */
uint64_t client_lease_stamp_ns(const struct client_lease *l);

/* Mark the lease as lost after an ENDED event with its token. */
void client_lease_ended(struct client_lease *l, uint32_t reason);

/* Return the time from which the lease is at risk: half its ttl before the local deadline. */
uint64_t client_lease_jeopardy_boot_ns(const struct client_lease *l);

/* Return the local deadline; 0 once the lease is lost. */
uint64_t client_lease_deadline_boot_ns(const struct client_lease *l);

/* Return the earliest deadline of the client's leases, or of its auto-renewed leases; UINT64_MAX if
 * there is none. */
uint64_t client_leases_first_deadline_boot_ns(struct client *c, bool kept_only);

#endif
