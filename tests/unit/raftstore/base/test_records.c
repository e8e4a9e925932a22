/* Tests that records survive the death of their writer, with atomic batches. */
#include "raftstore/base/buf.h"
#include "raftstore/base/random.h"
#include "raftstore/base/records.h"
#include "tests/unit/support/test.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { KIND = 7, OTHER = 8 };

static struct records *make(void)
{
    struct records *r;
    assert_int_equal(records_new(&r), 0);
    return r;
}

/* Reopen the records as a successor process does. */
static struct records *open_again(const struct records *r)
{
    struct records *next;
    assert_int_equal(records_open(dup(records_fd(r)), &next), 0);
    return next;
}

static unsigned count(const struct records *r)
{
    struct record found = {0};
    unsigned n = 0;
    while (records_next(r, found.place, &found))
        n++;
    return n;
}

TEST(committed_records_survive_a_reopen)
{
    struct records *r = make();
    struct record found = {0};
    uint64_t a = 0, b = 0, c = 0;
    records_put(r, &a, KIND, bytes_str("first"));
    records_put(r, &b, OTHER, bytes_str(""));
    records_commit(r);
    records_put(r, &a, KIND,
                bytes_str("changed, and much longer than it was, so that it needs another place"));
    records_put(r, &c, KIND, bytes_str("new"));
    memcpy(records_landing(r), "landed", 7);
    records_remove(r, &b);
    assert_int_equal(b, 0);

    struct records *next = open_again(r);
    assert_int_equal(count(next), 2);
    while (records_next(next, found.place, &found))
        assert_true(found.kind == OTHER ? found.content.size == 0
                                        : bytes_equal(found.content, bytes_str("first")));
    assert_string_equal(records_landing(next), "landed"); /* Committed or not. */
    records_close(next);
    records_close(r);
}

TEST(snapshot_has_the_last_commit_and_leaves_the_writer_alone)
{
    struct records *r = make(), *copy;
    struct record found;
    uint64_t a = 0, b = 0;
    records_put(r, &a, KIND, bytes_str("first"));
    records_commit(r);
    records_put(r, &a, KIND, bytes_str("second"));
    records_put(r, &b, KIND, bytes_str("new"));
    assert_int_equal(records_snapshot(records_fd(r), &copy), 0);
    records_commit(r);
    assert_int_equal(count(copy), 1);
    assert_true(records_next(copy, 0, &found) && bytes_equal(found.content, bytes_str("first")));
    assert_int_equal(count(r), 2);
    records_close(copy);
    records_close(r);
}

TEST(two_updates_leave_one_record)
{
    struct records *r = make();
    struct record found;
    uint64_t a = 0;
    records_put(r, &a, KIND, bytes_str("1"));
    records_put(r, &a, KIND, bytes_str("2"));
    records_commit(r);
    records_put(r, &a, KIND, bytes_str("3"));
    records_put(r, &a, KIND, bytes_str("4"));
    assert_int_equal(count(r), 1);
    records_commit(r);
    struct records *next = open_again(r);
    assert_int_equal(count(next), 1);
    assert_true(records_next(next, 0, &found));
    assert_true(bytes_equal(found.content, bytes_str("4")));

    /* The successor finds each record at the same location. */
    records_remove(next, &found.place);
    records_commit(next);
    assert_int_equal(count(next), 0);
    records_close(next);
    records_close(r);
}

TEST(freed_memory_is_reused)
{
    struct records *r = make();
    static char large[1 << 20];
    uint64_t places[1000] = {0}, after_first = 0;
    for (int round = 0; round < 20; round++) {
        for (size_t i = 0; i < 1000; i++)
            records_put(r, &places[i], KIND, bytes_of(large, i % 300));
        records_put(r, &places[0], KIND, bytes_of(large, sizeof large));
        records_commit(r);
        for (size_t i = 0; i < 1000; i += 2)
            records_remove(r, &places[i]);
        records_commit(r);
        if (round == 1)
            after_first = records_bytes(r);
    }
    assert_int_equal(records_bytes(r), after_first);
    assert_int_equal(count(r), 500);
    records_close(r);
}

TEST(records_cannot_be_reopened_after_allocation_failure)
{
    struct records *r = make(), *next;
    static char large[RECORD_BYTES_MAX + 1];
    uint64_t a = 0;
    records_put(r, &a, KIND, bytes_of(large, RECORD_BYTES_MAX));
    records_commit(r);
    assert_true(records_ok(r));
    records_put(r, &a, KIND, bytes_of(large, sizeof large));
    records_commit(r);
    assert_false(records_ok(r));
    int fd = dup(records_fd(r));
    assert_int_equal(records_open(fd, &next), -EBADMSG);
    assert_int_equal(close(fd), 0); /* The caller still owns the descriptor. */
    records_close(r);
}

/* Wrap fallocate() to inject allocation failures. */
int __wrap_fallocate64(int fd, int mode, off_t offset, off_t size);
int __real_fallocate64(int fd, int mode, off_t offset, off_t size);

static struct {
    unsigned n; /* Number of calls that fail. */
    int error;  /* Their errno value. */
} refused;

int __wrap_fallocate64(int fd, int mode, off_t offset, off_t size)
{
    if (mode == 0 && refused.n > 0) {
        refused.n--;
        errno = refused.error;
        return -1;
    }
    return __real_fallocate64(fd, mode, offset, size);
}

/* On older kernels, any signal can interrupt fallocate(). */
TEST(interrupted_allocation_is_retried)
{
    uint64_t a = 0;
    refused.error = EINTR;
    refused.n = 2;
    struct records *r = make();
    assert_int_equal(refused.n, 0);
    refused.n = 2;
    records_put(r, &a, KIND, bytes_str("grows"));
    assert_int_equal(refused.n, 0);
    assert_true(records_ok(r));
    records_close(r);
}

/* The memory of large records is returned to the kernel. Writing there without allocating it
 * again would raise SIGBUS when memory is short. */
TEST(released_memory_is_reallocated_before_reuse)
{
    struct records *r = make();
    static char large[1 << 20];
    uint64_t a = 0;
    records_put(r, &a, KIND, bytes_of(large, sizeof large));
    records_commit(r);
    records_remove(r, &a);
    records_commit(r);
    refused.error = ENOSPC;
    refused.n = 1;
    records_put(r, &a, KIND, bytes_of(large, sizeof large));
    assert_int_equal(refused.n, 0);
    assert_false(records_ok(r));
    records_close(r);
}

TEST(corruption_is_detected)
{
    struct records *r = make(), *next;
    uint64_t a = 0;
    records_put(r, &a, KIND, bytes_str("what another thread overwrites"));
    records_commit(r);
    uint8_t *memory = mmap(NULL, 2 << 20, PROT_READ | PROT_WRITE, MAP_SHARED, records_fd(r), 0);
    assert_ptr_not_equal(memory, MAP_FAILED);
    int fd = dup(records_fd(r));
    uint8_t was[64];
    memcpy(was, memory + a, sizeof was);
    for (size_t at = 0; at < 60; at++) { /* Each byte of the record, except its padding. */
        if (at >= 8 && at < 16)
            continue; /* A different batch number in `ended` is still valid. */
        memory[a + at] ^= 0x10;
        int error = records_open(fd, &next);
        /* The record appears to be from a later batch. */
        assert_true(error == -EBADMSG || (error == 0 && at < 8 && count(next) == 0));
        if (error == 0) {
            fd = dup(records_fd(next));
            records_close(next);
        }
        memcpy(memory + a, was, sizeof was);
    }
    memory[0] ^= 1;
    assert_int_equal(records_open(fd, &next), -EBADMSG);
    assert_int_equal(close(fd), 0);
    assert_int_equal(munmap(memory, 2 << 20), 0);
    records_close(r);
}

/* ---- Killed at any moment ---- */

#define ACCOUNTS 32u
#define TOTAL    UINT64_C(32000)

struct account {
    uint64_t number;
    uint64_t amount;
    char text[200]; /* The used length depends on `amount`, so the record moves often. */
};

static void put_account(struct records *r, uint64_t *place, const struct account *a)
{
    records_put(r, place, KIND,
                bytes_of(a, offsetof(struct account, text) + a->amount % sizeof a->text));
}

/* Move amounts between accounts until the process is killed. */
static void transfer(struct records *r, uint64_t seed)
{
    struct random random = {seed};
    struct account accounts[ACCOUNTS] = {0};
    uint64_t places[ACCOUNTS] = {0};
    struct record found = {0};
    while (records_next(r, found.place, &found)) {
        struct account a = {0};
        memcpy(&a, found.content.data, found.content.size);
        accounts[a.number] = a;
        places[a.number] = found.place;
    }
    for (;;) {
        uint64_t from = random_below(&random, ACCOUNTS), to = random_below(&random, ACCOUNTS);
        uint64_t amount = random_below(&random, accounts[from].amount + 1);
        accounts[from].amount -= amount;
        accounts[to].amount += amount;
        put_account(r, &places[from], &accounts[from]);
        put_account(r, &places[to], &accounts[to]);
        records_commit(r);
    }
}

static void check_accounts(const struct records *r)
{
    struct record found = {0};
    uint64_t total = 0, seen = 0;
    while (records_next(r, found.place, &found)) {
        struct account a = {0};
        memcpy(&a, found.content.data, found.content.size);
        assert_int_equal(found.content.size,
                         offsetof(struct account, text) + a.amount % sizeof a.text);
        assert_int_equal(seen >> a.number & 1, 0);
        seen |= UINT64_C(1) << a.number;
        total += a.amount;
    }
    assert_int_equal(seen, UINT32_MAX);
    assert_int_equal(total, TOTAL);
}

TEST(batches_are_atomic_when_the_writer_is_killed)
{
    struct records *r = make();
    struct random random = {1};
    for (uint64_t i = 0; i < ACCOUNTS; i++) {
        struct account a = {.number = i, .amount = TOTAL / ACCOUNTS};
        uint64_t place = 0;
        put_account(r, &place, &a);
    }
    records_commit(r);
    for (uint64_t round = 0; round < 300; round++) {
        pid_t pid = fork();
        assert_true(pid >= 0);
        if (pid == 0)
            transfer(r, round);
        struct timespec t = {.tv_nsec = (long)random_below(&random, 2000000)};
        (void)nanosleep(&t, NULL);
        assert_int_equal(kill(pid, SIGKILL), 0);
        assert_int_equal(waitpid(pid, NULL, 0), pid);
        struct records *next = open_again(r);
        check_accounts(next);
        records_close(r);
        r = next;
    }
    records_close(r);
}
