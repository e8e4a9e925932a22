/* The registry of identities: which credentials the cluster has issued, and which it refuses.
 *
 * The registry is part of the lock table, so it is replicated, and snapshots and backups contain
 * it.  A record is about one key of a name.  There are two kinds of record:
 *
 *   name                      key                       value
 *   "mount/web1" and others   a public key's digest     its certificate
 *   "user/pay"                a password's digest       the user's paths (registry_users.h)
 *
 * The record with the empty key is about all keys of that name that have no record.  The table does
 * not interpret values.
 *
 * Only a leader creates LOCK_OP_REGISTER.  Its fields are `limit` (enum registry_action), `owner`
 * (the name), `host` (the key), `note` (the value) and `node_id`.  Each action is idempotent. */
#ifndef HOLDFAST_LOCK_REGISTRY_H
#define HOLDFAST_LOCK_REGISTRY_H

#include "raftstore/lock/lock.h"

#define REGISTRY_NAME_BYTES_MAX  96u /* Also the limit for a key. */
#define REGISTRY_VALUE_BYTES_MAX 8192u
/* Most records of certificates.  Revocations and removals have room for as many again. */
#define REGISTRY_RECORDS_MAX 100000u

enum registry_state {
    REGISTRY_UNKNOWN = 0, /* There is no record. */
    /* The name's current key: a user's newest password, or a key that a CA rotation moves. */
    REGISTRY_RECORDED = 1,
    /* The key is still accepted: a user's older password, or a key that a CA rotation leaves. */
    REGISTRY_EXCLUDED = 2,
    REGISTRY_REMOVED = 3, /* The node was removed.  The key is refused unless it is a member's. */
    REGISTRY_REVOKED = 4, /* The key is refused.  This state is final. */
};

enum registry_action {
    /* Record a key that predates the registry, unless a record says otherwise. */
    REGISTRY_IMPORT = 1,
    /* Record a key and exclude the name's other keys.  LOCK_BROKEN if it is revoked or removed. */
    REGISTRY_ISSUE = 2,
    REGISTRY_JOIN = 3,   /* Like REGISTRY_ISSUE, but LOCK_EXISTS if the name is taken. */
    REGISTRY_UPDATE = 4, /* Replace the certificate of a record. */
    REGISTRY_REVOKE = 5, /* Revoke a key, or all keys of the name if the key is empty. */
    REGISTRY_FORGET = 6, /* Delete a record that refuses nothing, if it has this certificate. */
    /* These two precede a membership change in the log.  A node that is added has no key to import.
     * A removal also excludes the administrators' keys on that node's host. */
    REGISTRY_ADD_NODE = 7,
    REGISTRY_REMOVE_NODE = 8,
    /* These and REGISTRY_REVOKE apply to users, from LOCK_LEVEL_USERS on (registry_users.h). */
    REGISTRY_ADD_USER = 9,
    REGISTRY_ADD_PASSWORD = 10,
    REGISTRY_FINISH_ROTATION = 11,
    REGISTRY_SET_PATHS = 12,
    REGISTRY_REMOVE_USER = 13,
    /* These change the list of hosts instead of the registry, from LOCK_LEVEL_STOPS on (hosts.h). */
    REGISTRY_ADD_HOST = 14,
    REGISTRY_FORGET_HOST = 15,
};

static inline bool registry_action_is_of_hosts(uint32_t action)
{
    return action == REGISTRY_ADD_HOST || action == REGISTRY_FORGET_HOST;
}

struct registry_record {
    struct bytes name, key, value;
    union {
        uint64_t node_id; /* Of a certificate: the node whose host has the private key; 0 = none. */
        uint64_t serial;  /* Of a user: orders its changes (registry_users.h). */
    };
    uint32_t state; /* enum registry_state. */
};

/* Return the record of a key, or the first one after it in the order of names and keys, or NULL.
 * A record is valid until the next command. */
const struct registry_record *
registry_find(const struct lock_table *t, struct bytes name, struct bytes key);
const struct registry_record *
registry_next(const struct lock_table *t, struct bytes name, struct bytes key);

/* Return the record after one that the registry has returned, or NULL. */
const struct registry_record *registry_after(const struct registry_record *r);

/* Return the state of a key, which is that of its name if the key has no record. */
enum registry_state registry_state(const struct lock_table *t, struct bytes name, struct bytes key);

/* Return true if the name has a key in this state. */
bool registry_has_key(const struct lock_table *t, struct bytes name, enum registry_state state);

/* Return true if REGISTRY_IMPORT would record this key.  The key of a node must be a member's. */
bool registry_may_import(const struct lock_table *t, struct bytes name, struct bytes key);

/* Add a record from another copy of the registry to a table that is being restored.  The stricter
 * state wins. */
enum lock_code registry_merge(struct lock_table *t, struct registry_record r);

/* Like registry_merge(), but `r` replaces a record that refuses nothing.  Return: LOCK_BROKEN if
 * the key's own record is revoked or removed. */
enum lock_code registry_replace(struct lock_table *t, struct registry_record r);

/* For the rest of the lock table. */
struct lock_row;
/* Add or replace a record.  The strings of `r` may belong to the record that it replaces. */
enum lock_code
registry_put(struct lock_table *t, struct registry_record r, enum registry_state state);
/* Delete a record that the registry has returned. */
void registry_drop(struct lock_table *t, const struct registry_record *r);
enum lock_code registry_apply(struct lock_table *t, const struct lock_command *c);
/* Drop the keys of the members, because a restored cluster can give their ids to other hosts. */
void registry_unbind_nodes(struct lock_table *t);
[[nodiscard]] int registry_export(const struct lock_table *t,
                                  int (*visit)(void *arg, const struct lock_row *row),
                                  void *arg);
[[nodiscard]] int registry_import(struct lock_table *t, const struct lock_row *row);
void registry_digest(struct lock_table *sum, const struct lock_table *t);
void registry_free(struct lock_table *t);

#endif
