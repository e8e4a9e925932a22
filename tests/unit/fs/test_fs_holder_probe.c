/* Tests a mount's response when the leader asks whether a lock is still in use. */
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/flock/request_internal.h"
#include "raftstore/base/protocol.h"
#include "tests/unit/support/test.h"

static struct lock_owner *holder;
static uint32_t sent_op;

/* ---- Stubs for fs/locks/flock/holder_probe.c ---- */

struct lock_owner *lock_owner_with_text(const struct fs *fs, struct bytes text)
{
    (void)fs, (void)text;
    return holder;
}

int cluster_send(struct fs *fs,
                 const Hf__Command *command,
                 struct send_options options,
                 client_result_cb cb,
                 void *arg,
                 uint64_t *ret_handle)
{
    (void)fs, (void)options, (void)cb, (void)arg, (void)ret_handle;
    sent_op = command->op;
    return 0;
}

/* Process one request in each turn.  The last one is the holder's RELEASE. */
static bool take_requests(void *arg, uint64_t *goal)
{
    unsigned *n_queued = arg;
    *goal = 1;
    if (*n_queued > 0 && --*n_queued == 0)
        holder = NULL;
    return *n_queued == 0;
}

/* ---- Tests ---- */

TEST(lock_is_released_if_its_close_is_still_queued_in_the_kernel)
{
    static unsigned n_queued;
    static struct lock_owner owner;
    static struct flock_state flock;
    static struct fs fs = {.driver = {take_requests, &n_queued}, .flock = &flock};
    const Hf__Event probe = HF__EVENT__INIT;
    holder = &owner;
    holder_probe_respond(&fs, &probe);
    assert_int_equal(sent_op, LOCK_OP_RENEW);
    n_queued = 1;
    holder_probe_respond(&fs, &probe);
    assert_int_equal(sent_op, LOCK_OP_RELEASE);
}

TEST(response_waits_for_the_turn_that_reads_the_close)
{
    static unsigned n_queued = 3;
    static struct lock_owner owner;
    static struct flock_state flock;
    static struct fs fs = {.driver = {take_requests, &n_queued}, .flock = &flock};
    const Hf__Event probe = HF__EVENT__INIT;
    holder = &owner;
    sent_op = 0;
    holder_probe_respond(&fs, &probe);
    holder_probe_resume(&fs);
    assert_int_equal(sent_op, 0);
    holder_probe_resume(&fs);
    assert_int_equal(sent_op, LOCK_OP_RELEASE);
    assert_null(fs.flock->pending_probes);
}
