/* Verifies passwords against slow hashes without blocking the event loop.
 *
 * One verification runs at a time, so that failed logins occupy at most one core and one thread of
 * libuv's pool. Client addresses take turns, so one address cannot starve the others. Concurrent
 * requests with the same name and password share one verification.
 *
 * Call all functions on the loop thread. */
#ifndef HOLDFAST_TOOLS_GATEWAY_TOKEN_PASSWORD_QUEUE_H
#define HOLDFAST_TOOLS_GATEWAY_TOKEN_PASSWORD_QUEUE_H

#include "raftstore/auth/passwords.h"
#include "tools/gateway/token/auth_waiter.h"

#include <uv.h>

#define PASSWORD_QUEUE_JOBS_MAX      512u   /* Pending verifications in total. */
#define PASSWORD_QUEUE_PEER_JOBS_MAX 32u    /* Pending verifications per client address. */
#define PASSWORD_QUEUE_WAITERS_MAX   16384u /* Requests that wait for a verification. */

struct password_queue;

/* Receives a finished verification, before its waiters are woken. */
typedef void
password_queue_fn(void *arg, const struct password_attempt *attempt, struct bytes peer);

struct password_queue *password_queue_new(uv_loop_t *loop, password_queue_fn *done, void *arg);

/* Queue a verification. The loop later calls waiter->fn once.
 * @attempt: always consumed.
 * @peer: the client's address; copied.
 * Return: false if a limit is reached; the waiter is then not called. */
bool password_queue_add(struct password_queue *queue,
                        struct password_attempt *attempt,
                        struct bytes peer,
                        struct auth_waiter *waiter);

/* Drop the queued verifications and wake their waiters. Once the running one has finished, free the
 * queue and call `closed` with the `arg` of password_queue_new(), possibly before returning. */
void password_queue_close(struct password_queue *queue, void (*closed)(void *arg));

#endif
