#include "tests/fuzz/level8.h"

#include "raftstore/base/fence_list.h"
#include "raftstore/base/random.h"
#include "tests/fuzz/level5.h"

/* Few names and tickets make it likely that a command refers to an existing waiter. */
static void add_wait_lease(struct lock_command *c, struct random *random)
{
    static const uint64_t ttls_ms[] = {0, 500, 5000, 60000};
    c->wait_id = bytes_str(random_below(random, 4) == 0 ? "w2" : "w1");
    c->ticket = 1 + random_below(random, 4);
    c->cursor = random_below(random, 8);
    if (c->op != LOCK_OP_ACQUIRE)
        return;
    c->wait_ttl_ms = ttls_ms[random_below(random, 4)];
    c->wait_ms = 0;
    c->kind = LOCK_KIND_API;
    c->agent = c->start = 0;
    c->end = LOCK_RANGE_END;
}

static void add_fences(struct lock_command *c, struct random *random)
{
    static struct fence_list list;
    list.n = 0;
    for (uint64_t n = random_below(random, 3); n > 0; n--) {
        uint64_t span = random_below(random, 2) == 0 ? LOCK_RANGE_END : random_below(random, 8);
        fence_list_add(
            &list, (struct fence_entry){bytes_hash(BYTES_HASH_BEGIN, c->owner), span, c->token});
    }
    c->fences = fence_list_bytes(&list);
    if (random_below(random, 16) == 0)
        c->fences.size--;
}

struct lock_command level8_vary(const struct lock_command *original)
{
    struct lock_command c = level5_vary(original);
    struct random random = {c.session_id * 999983 + c.seq};
    uint64_t dice = random_below(&random, 16);
    if (c.seq == 0)
        return c;
    if (dice == 0)
        c.op = LOCK_OP_WAIT;
    if (dice < 7 && (c.op == LOCK_OP_ACQUIRE || c.op == LOCK_OP_CANCEL || c.op == LOCK_OP_WAIT))
        add_wait_lease(&c, &random);
    else if (dice < 9 && c.op == LOCK_OP_ACQUIRE)
        c.flags |= LOCK_F_CONFIRM;
    else if (dice >= 12)
        add_fences(&c, &random);
    if ((c.flags & LOCK_F_ANY) != 0)
        c.count = (uint32_t)random_below(&random, c.n_paths + 1);
    return c;
}
