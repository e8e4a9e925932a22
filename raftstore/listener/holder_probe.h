/* Is a hold that is in the way of a try still in use?
 *
 * close(2) ends a flock or fcntl lock, but a mount hears of it from the kernel only when close()
 * has returned, or little before.  Somebody on another host who is told at once, and tries without
 * waiting, can be sooner at the leader than the mount's RELEASE.  So before such a try (an ACQUIRE
 * with wait_ms 0) is refused because of what hangs on another client's session, the leader asks that
 * client:
 *
 *     the one that tries        leader                                the one that holds
 *        |--- ACQUIRE, no wait --->|--- event WANTED, code "conflict" ------>| reads all that the
 *        |                         |                                         | kernel has for it
 *        |<-- conflict ------------|<-- RENEW, by owner: it is in use -------|
 *        |<-- granted -------------|<-- RELEASE, by owner: it was closed ----|
 *
 * - The try is put off until the answer has been submitted, and goes into the log behind it.  It
 *   stands in no queue of the lock table: nobody waits for it, and it closes no circle.
 * - The RENEW stays here: what hangs on a session can't be renewed, and the log need not know.
 * - One question about an owner is out at a time.  Whoever comes meanwhile shares the next one: an
 *   answer says nothing about what was closed after it was given.
 * - Who does not answer within INQUIRY_MS, or is not connected, keeps nobody waiting: the try goes
 *   on as it is.  Only clients that know level 1 are asked.  Holds of other sorts need no question:
 *   their ends are answered when they are done.
 *
 * On the loop's thread. */
#ifndef HOLDFAST_LISTENER_HOLDER_PROBE_H
#define HOLDFAST_LISTENER_HOLDER_PROBE_H

#include "raftstore/base/bytes.h"
#include "raftstore/lock/lock.h"

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#define INQUIRY_MS  UINT64_C(200) /* A mount on a busy machine takes some ten. */
#define INQUIRY_MAX 1024u         /* Questions to one client that are out. */

struct conn;
struct listener;
struct request;

struct inquiry;
LIST_HEAD(inquiry_list, inquiry);   /* To one client. */
TAILQ_HEAD(inquiry_queue, inquiry); /* All, the oldest first. */

/* A checked command: is it a try that has to wait for an answer?
 *
 * @packed: its bytes; copied.
 * Return: true: it is submitted later. */
bool inquiry_put_off(struct listener *l,
                     struct request *r,
                     const struct lock_command *command,
                     struct bytes packed);

/* Does this command say that a hold is in use, and no more?  Then it is not to be submitted. */
bool inquiry_confirmed(struct conn *c, const struct lock_command *command);

/* It was submitted: does it end what was asked about? */
void inquiry_released(struct conn *c, const struct lock_command *command);

/* The client that was asked is gone. */
void inquiry_abandon(struct conn *c);

/* Give up what took too long.
 *
 * Return: when to call again, by the listener's clock; UINT64_MAX: need not be. */
uint64_t inquiry_flush(struct listener *l, uint64_t now_ns);

#endif
