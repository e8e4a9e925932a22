/* Tests that deadlock detection has no false positives for threads that hold one range at a time.
 *
 * Some threads share an owner, as with POSIX locks; others have their own, as with F_OFD_* locks.
 * Each thread is its own agent.  If the owner were the agent, it would appear to hold one range
 * while waiting for another. */

#include "raftstore/base/random.h"
#include "raftstore/lock/lock.h"
#include "tests/unit/support/test.h"

#define THREADS 8u
#define OWNERS  2u /* Shared by several threads. */
#define BYTES   10u

struct thread {
    struct lock_command lock; /* The latest lock command. */
    char owner[2];
    char path[1];
    bool shares; /* The thread shares its owner. */
    bool holds, waits;
};

struct run {
    struct lock_table *table;
    struct random random;
    uint64_t session_id, n;
    struct thread threads[THREADS];
    bool by_owner; /* The owner is the agent. */
    unsigned n_deadlocks;
};

static uint64_t below(struct run *r, uint64_t n)
{
    return random_below(&r->random, n);
}

static enum lock_code step(struct run *r, struct lock_command *c)
{
    struct lock_effects e;
    c->seq = ++r->n;
    lock_step(r->table, r->n, c, &e);
    for (size_t i = 0; i < e.n; i++) {
        for (unsigned t = 0; t < THREADS && e.list[i].waited; t++) {
            struct thread *other = &r->threads[t];
            if (other->waits && other->lock.seq == e.list[i].seq)
                other->holds = true;
            other->waits &= !other->holds;
        }
    }
    r->session_id = c->op == LOCK_OP_SESSION_OPEN ? e.result.session_id : r->session_id;
    return e.result.code;
}

static void lock(struct run *r, unsigned number)
{
    struct thread *t = &r->threads[number];
    t->path[0] = (char)('a' + below(r, 2));
    t->lock = (struct lock_command){
        .op = LOCK_OP_ACQUIRE,
        .session_id = r->session_id,
        .paths = {bytes_of(t->path, 1)},
        .n_paths = 1,
        .owner = bytes_of(t->owner, 2),
        .mode = below(r, 3) == 0 ? LOCK_SHARED : LOCK_EXCLUSIVE,
        .kind = LOCK_KIND_POSIX,
        .wait_ms = LOCK_WAIT_FOREVER,
        .agent = r->by_owner && t->shares ? 100u + (unsigned char)t->owner[1] : 1 + number,
        .start = number * BYTES, /* Adjacent ranges merge if they have the same owner. */
        .end = number * BYTES + BYTES - 1,
    };
    if (!t->shares) {
        t->lock.start = below(r, THREADS * BYTES);
        t->lock.end = t->lock.start + below(r, 3 * BYTES);
    }
    enum lock_code code = step(r, &t->lock);
    r->n_deadlocks += code == LOCK_DEADLOCK;
    t->holds = code == LOCK_OK;
    t->waits = code == LOCK_QUEUED;
    assert_true(t->holds || t->waits || code == LOCK_DEADLOCK);
}

static unsigned run(uint64_t seed, bool by_owner)
{
    struct run r = {
        .table = lock_table_new(), .random = {.state = seed * 77}, .by_owner = by_owner};
    struct lock_command open = {.op = LOCK_OP_SESSION_OPEN, .ttl_ms = 9000};
    assert_int_equal(step(&r, &open), LOCK_OK);
    for (unsigned i = 0; i < THREADS; i++) {
        struct thread *t = &r.threads[i];
        t->shares = below(&r, 2) == 0;
        t->owner[0] = t->shares ? 'p' : 'f';
        t->owner[1] = (char)('0' + (t->shares ? below(&r, OWNERS) : i));
    }
    for (unsigned i = 0; i < 400; i++) {
        unsigned number = (unsigned)below(&r, THREADS);
        struct thread *t = &r.threads[number];
        if (t->holds) {
            struct lock_command unlock = t->lock;
            unlock.op = LOCK_OP_RELEASE;
            t->holds = false;
            assert_int_equal(step(&r, &unlock), LOCK_OK);
        } else if (!t->waits) {
            lock(&r, number);
        }
    }
    assert_null(lock_check(r.table));
    lock_table_free(r.table);
    return r.n_deadlocks;
}

TEST(test_threads_with_one_range_each_never_deadlock)
{
    unsigned n_by_owner = 0;
    for (uint64_t seed = 1; seed <= 500; seed++) {
        assert_int_equal(run(seed, false), 0);
        n_by_owner += run(seed, true);
    }
    assert_true(n_by_owner > 0); /* Proves that the threads do contend. */
}
