/* Before a non-blocking acquire fails, ask the conflicting holder whether it still uses the lock.
 *
 * close(2) releases a flock or fcntl lock, but the kernel notifies the mount only around the time
 * that close() returns. A process on another host that learns of the close and immediately tries
 * the lock can reach the leader before the mount's RELEASE. So when a try-lock (an ACQUIRE with
 * wait_ms 0) conflicts with a session-bound hold of another client, the leader probes that client:
 *
 *     requester                 leader                                      holder
 *        |--- ACQUIRE, no wait --->|--- event WANTED, code "conflict" ------>| reads all pending
 *        |                         |                                         | kernel requests
 *        |<-- conflict ------------|<-- RENEW, by owner: still in use -------|
 *        |<-- granted -------------|<-- RELEASE, by owner: closed -----------|
 *
 * The try-lock is deferred until the holder's response has been submitted, and follows it in the
 * log. It is in no queue of the lock table, so it blocks no request and cannot cause a deadlock.
 *
 * The lock table does not show a rename or link until it is applied.  Until then, a try-lock of one of
 * its paths probes all holders of both.  The oldest 64 such commands are considered.
 *
 * The lock table does not show a release either until it is applied.  If an owner that is unlocking responds
 * with RENEW, the next holder is therefore probed too.  The newest 64 requests of its client are considered.
 *
 * The RENEW is not logged, because a session-bound hold has nothing to renew.
 *
 * One probe per path and owner is in flight at a time. Try-locks that arrive meanwhile share the
 * next probe, because a response says nothing about later closes.
 *
 * If the holder is disconnected or does not respond within HOLDER_PROBE_MS, the try-lock is
 * submitted anyway. Other kinds of hold need no probe, because their release returns only after
 * it is committed.
 *
 * Loop thread only. */
#ifndef HOLDFAST_LISTENER_HOLDER_PROBE_H
#define HOLDFAST_LISTENER_HOLDER_PROBE_H

#include "raftstore/base/bytes.h"
#include "raftstore/lock/lock.h"

#include <stdint.h>
#include <sys/queue.h>

/* How long the leader waits for a holder to report whether it still uses a lock.  A busy mount
 * takes tens of milliseconds. */
#define HOLDER_PROBE_MS  UINT64_C(200)
#define HOLDER_PROBE_MAX 1024u /* Probes in flight per client. */

struct conn;
struct listener;
struct request;

struct holder_probe;
LIST_HEAD(holder_probe_list, holder_probe);   /* Probes to one client. */
TAILQ_HEAD(holder_probe_queue, holder_probe); /* All probes, oldest first. */
TAILQ_HEAD(pending_renames, pending_rename);  /* Oldest first. */

/* Defer an authorized non-blocking acquire if the conflicting holder must first be asked whether it
 * still uses the lock.  Call this for every command, because it also records renames, links and
 * releases.
 *
 * @packed: the encoded command; copied.
 * Return: true if the command was deferred and will be submitted later. */
bool holder_probe_defer(struct listener *l,
                        struct request *r,
                        const struct lock_command *command,
                        struct bytes packed);

/* Free the records of the renames and links whose requests have ended. */
void holder_probe_forget_renames(struct listener *l);

/* Handle a RENEW with which a holder confirms that it still uses a probed lock. Return true if
 * `command` is such a response; the caller must then not submit it. */
bool holder_probe_confirmed(struct conn *c, const struct lock_command *command);

/* If `command`, which was just submitted, releases a lock whose holder is being probed, resume the
 * non-blocking acquires that waited for the holder's response. */
void holder_probe_released(struct conn *c, const struct lock_command *command);

/* Cancel the probes sent to a closing connection, and submit the non-blocking acquires that waited
 * for its responses. */
void holder_probe_abandon(struct conn *c);

/* Expire the probes whose holders have not responded in time, and submit the non-blocking acquires
 * that waited for them.
 *
 * Return: the next deadline on the listener's clock, or UINT64_MAX if there is none. */
uint64_t holder_probe_flush(struct listener *l, uint64_t now_ns);

#endif
