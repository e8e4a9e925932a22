/* Write audit records for lock operations, so that each is recorded once in the whole cluster.
 *
 * Grants, ends of holds, renames and denied operations on another owner's hold result from log
 * entries, which every node applies. Only the author of an entry records it. The author is the leader of the
 * entry's term, which every node learns from the TERM_START command that begins the term. A deposed
 * leader records its last entries when it learns that they were committed.
 *
 * Each record carries a position: the entry's index and a counter within the entry. After a restart
 * (kill -9 loses queued records), a node reapplies the entries since its last snapshot and records
 * only those after the last position in its audit file. Such records have no client address or
 * trace id, because the log does not contain them.
 *
 * Limit: a record is lost if its author is killed in the milliseconds before the write, and then
 * never restarts or restarts only after a snapshot has replaced its log. Records are queued before
 * the response is sent.
 *
 * A waiter's grant is recorded by the author of the granting entry. The record includes the client
 * and trace id only if the request was sent to that node. */
#ifndef HOLDFAST_NODE_NODE_AUDIT_H
#define HOLDFAST_NODE_NODE_AUDIT_H

#include "raftstore/base/progress.h"
#include "raftstore/listener/listener.h"
#include "raftstore/telemetry/audit.h"

#include <uthash.h>

#define NODE_AUDIT_WAITING_MAX 16384u

/* A queued lock request and the client that sent it. */
struct node_waiting {
    struct {
        uint64_t session_id;
        uint64_t seq;
    } key;
    struct listener_requester requester;
    UT_hash_handle hh;
};

struct node_audit {
    struct audit *audit; /* NULL if auditing is disabled. */
    uint64_t node_id;
    uint64_t author_id; /* Leader that proposed the entries being applied; 0 = unknown. */
    uint64_t term;      /* Term of the entries being applied. */
    uint64_t index;     /* Index of the entry being applied. */
    uint64_t n;         /* Auditable events so far in the log entry being applied. */
    /* Log position of the last audit record that this node wrote; earlier events are skipped. */
    struct audit_position recorded;
    bool has_requester; /* `requester` describes the command being applied. */
    struct listener_requester requester;
    struct node_waiting *waiting; /* Hash table by session id and sequence number. */
};

/* Initialize the audit state.
 *
 * @last: last position in the audit file, from audit_open().
 * @last_index: last Raft log index at startup. If the file has no position, entries up to this
 * index are not recorded. */
void node_audit_init(struct node_audit *na,
                     struct audit *audit,
                     uint64_t node_id,
                     const struct audit_position *last,
                     uint64_t last_index);
void node_audit_deinit(struct node_audit *na);

/* Remember which client of this node sent the command that was just applied, for its audit records.
 * Call before node_audit_effects(). */
void node_audit_set_requester(struct node_audit *na, const struct listener *l, uint64_t request_id);

/* Write the audit records for a command that was applied to `table`. */
void node_audit_effects(struct node_audit *na,
                        uint64_t index,
                        const struct lock_table *table,
                        const struct lock_command *command,
                        const struct lock_effects *effects,
                        struct progress *progress);

/* Write an audit record that carries the current log position, so that a restart finds the position
 * even in a new or rotated audit file.
 *
 * @event: "start", "open" or "stop". */
void node_audit_mark(struct node_audit *na, const char *event);

/* Write an audit record that the access policy was loaded or reloaded (`why` is NULL), or was
 * rejected. */
void node_audit_policy(struct node_audit *na, const char *what, const char *file, const char *why);

#endif
