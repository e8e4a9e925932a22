/* Fixture for tests in which a client's process is killed and a successor resumes from its records.
 */
#ifndef HOLDFAST_TESTS_CLIENT_LIVES_H
#define HOLDFAST_TESTS_CLIENT_LIVES_H

#include "client_harness.h"
#include "raftstore/client/resume.h"

extern struct records *lives_records; /* Of the client that lives. */

/* One node, and records of nothing. */
void lives_begin(struct harness *h);
void lives_end(struct harness *h);

/* Make a client that goes on with the records. */
void lives_start(struct harness *h, uint64_t ttl_ms);

/* The client is gone: the next process finds what was committed. */
void lives_open_again(void);

/* SIGKILL: what was not committed is lost. */
void lives_kill_now(struct harness *h);

/* The same between two turns of the loop, at whose end a mount commits. */
void lives_kill(struct harness *h);
void lives_restart(struct harness *h, uint64_t ttl_ms);

/* The clients' clock goes on by so much. */
void lives_pass_ms(uint64_t ms);

/* All that the node has answered so far has come. */
void lives_catch_up(struct harness *h);

/* The n-th command that was executed; there is one. */
const struct fake_executed *lives_executed(const struct harness *h, uint32_t op, unsigned nth);
unsigned lives_n_executed(const struct harness *h, uint32_t op);
unsigned lives_n_claimable(struct harness *h);

/* For the scripts below. */
struct lives_deaf {
    bool executes; /* Though nobody is told. */
    unsigned n;    /* Commands that came, with repetitions. */
};
extern struct lives_deaf lives_deaf;

/* From now on the node gets commands, and its answers are lost. */
void lives_go_deaf(struct harness *h, bool executes);

/* Scripts: that, and "busy" as the answer to each command. */
bool lives_lose_answers(struct fake_conn *k,
                        const Hf__ClientFrame *frame,
                        const Hf__Command *command);
bool lives_be_busy(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command);

#endif
