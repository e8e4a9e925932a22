/* Fixture for tests in which a client's process is killed and a successor resumes from its records.
 */
#ifndef HOLDFAST_TESTS_CLIENT_LIVES_H
#define HOLDFAST_TESTS_CLIENT_LIVES_H

#include "raftstore/client/resume.h"
#include "tests/unit/raftstore/client/client_harness.h"

extern struct records *lives_records; /* The running client's records. */

/* Start one node and create empty records. */
void lives_begin(struct harness *h);
void lives_end(struct harness *h);

/* Start a client that resumes from the records. */
void lives_start(struct harness *h, uint64_t ttl_ms);

/* Reopen the records as a successor process does, which sees only committed changes. */
void lives_open_again(void);

/* SIGKILL: what was not committed is lost. */
void lives_kill_now(struct harness *h);

/* Simulate SIGKILL between two loop iterations, after a mount would have committed. */
void lives_kill(struct harness *h);
void lives_restart(struct harness *h, uint64_t ttl_ms);

/* Advance the clients' clock by `ms`. */
void lives_pass_ms(uint64_t ms);

/* Wait until the client has received all responses sent so far. */
void lives_catch_up(struct harness *h);

/* Return the nth executed command of type `op`, which must exist. */
const struct fake_executed *lives_executed(const struct harness *h, uint32_t op, unsigned nth);
unsigned lives_n_executed(const struct harness *h, uint32_t op);
unsigned lives_n_claimable(struct harness *h);

/* For the scripts below. */
struct lives_deaf {
    bool executes; /* Execute commands, but send no response. */
    unsigned n;    /* Commands received, including retries. */
};
extern struct lives_deaf lives_deaf;

/* Make the node drop its responses to all further commands. */
void lives_go_deaf(struct harness *h, bool executes);

/* Node scripts that drop each response, or respond "busy" to each command. */
bool lives_lose_answers(struct fake_conn *k,
                        const Hf__ClientFrame *frame,
                        const Hf__Command *command);
bool lives_be_busy(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command);

#endif
