/* Tests a mount's response when the leader asks whether a lock is still in use. */
#include "fs/core/cluster_rpc.h"
#include "fs/flock/request_internal.h"
#include "raftstore/base/protocol.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static struct lock_owner *holder;
static uint32_t sent_op;

/* ---- Stubs for flock/holder_probe.c ---- */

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

static void take_requests(void *arg)
{
    const bool *is_close_queued = arg;
    if (*is_close_queued)
        holder = NULL;
}

/* ---- Tests ---- */

static void lock_is_released_if_its_close_is_still_queued_in_the_kernel(void **state)
{
    static bool is_close_queued;
    static struct lock_owner owner;
    static struct fs fs = {.take_requests = take_requests, .take_arg = &is_close_queued};
    const Hf__Event probe = HF__EVENT__INIT;
    (void)state;
    holder = &owner;
    holder_probe_respond(&fs, &probe);
    assert_int_equal(sent_op, LOCK_OP_RENEW);
    is_close_queued = true;
    holder_probe_respond(&fs, &probe);
    assert_int_equal(sent_op, LOCK_OP_RELEASE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lock_is_released_if_its_close_is_still_queued_in_the_kernel),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
