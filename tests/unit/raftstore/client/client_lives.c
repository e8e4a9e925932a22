#include "tests/unit/raftstore/client/client_lives.h"

#include <unistd.h>

struct records *lives_records;
struct lives_deaf lives_deaf;

static uint64_t passed_ns;

static uint64_t mono_ns(const struct clock *c)
{
    (void)c;
    return clock_mono_ns(clock_system()) + passed_ns;
}

static uint64_t boot_ns(const struct clock *c)
{
    (void)c;
    return clock_boot_ns(clock_system()) + passed_ns;
}

static uint64_t wall_ns(const struct clock *c)
{
    (void)c;
    return clock_wall_ns(clock_system()) + passed_ns;
}

static const struct clock later = {mono_ns, boot_ns, wall_ns};

void lives_pass_ms(uint64_t ms)
{
    passed_ns += ms * NS_PER_MS;
}

void lives_begin(struct harness *h)
{
    harness_init(h, 1);
    h->nodes[0].applied_index = 7;
    assert_int_equal(records_new(&lives_records), 0);
}

void lives_start(struct harness *h, uint64_t ttl_ms)
{
    harness_client_with(h, 1,
                        (struct client_config){.clock = &later,
                                               .session_ttl_ms = ttl_ms,
                                               .events_session = true,
                                               .records = lives_records});
}

void lives_end(struct harness *h)
{
    harness_deinit(h);
    records_close(lives_records);
}

void lives_open_again(void)
{
    struct records *next;
    assert_int_equal(records_open(dup(records_fd(lives_records)), &next), 0);
    records_close(lives_records);
    lives_records = next;
}

void lives_kill_now(struct harness *h)
{
    client_abandon(h->client, harness_on_closed, h);
    RUN_UNTIL(h, h->client_gone);
    lives_open_again();
}

void lives_kill(struct harness *h)
{
    records_commit(lives_records);
    lives_kill_now(h);
}

void lives_restart(struct harness *h, uint64_t ttl_ms)
{
    lives_kill(h);
    lives_start(h, ttl_ms);
}

void lives_catch_up(struct harness *h)
{
    struct outcome o = {0};
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__SHOW;
    assert_int_equal(client_query(h->client, &query, CLIENT_NO_TIMEOUT, true, harness_on_reply, &o),
                     0);
    RUN_UNTIL(h, o.n == 1);
}

const struct fake_executed *lives_executed(const struct harness *h, uint32_t op, unsigned nth)
{
    const struct fake_executed *x = fake_find(&h->cluster, op, nth);
    assert_non_null(x);
    return x;
}

unsigned lives_n_executed(const struct harness *h, uint32_t op)
{
    unsigned n = 0;
    while (fake_find(&h->cluster, op, n) != NULL)
        n++;
    return n;
}

unsigned lives_n_claimable(struct harness *h)
{
    struct client_claimable k = {0};
    unsigned n = 0;
    while (client_claimable_next(h->client, k.handle, &k))
        n++;
    return n;
}

void lives_go_deaf(struct harness *h, bool executes)
{
    lives_deaf = (struct lives_deaf){.executes = executes};
    h->nodes[0].script = lives_lose_answers;
}

bool lives_lose_answers(struct fake_conn *k,
                        const Hf__ClientFrame *frame,
                        const Hf__Command *command)
{
    if (command == NULL || command->op <= LOCK_OP_SESSION_CLOSE)
        return false;
    lives_deaf.n++;
    if (lives_deaf.executes) {
        k->node->mute = true;
        fake_execute(k, frame->id, command);
        k->node->mute = false;
    }
    return true;
}

bool lives_be_busy(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command)
{
    if (command == NULL || command->op <= LOCK_OP_SESSION_CLOSE)
        return false;
    lives_deaf.n++;
    fake_failure(k, frame->id, HF__FAILURE__CODE__BUSY);
    return true;
}
