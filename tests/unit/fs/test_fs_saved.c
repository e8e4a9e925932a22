/* Tests the mount's saved records, and the detection of objects that change without being marked.
 */
#include "fs/host/saved/saved.h"
#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"
#include "tests/unit/support/test.h"

#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

struct thing {
    struct saved saved;
    uint64_t number;
    uint64_t seen;
    const char *report;
};

static void pack(const struct saved *s, struct buf *out)
{
    const struct thing *t = (const struct thing *)s;
    Saved__Handle m = SAVED__HANDLE__INIT;
    m.number = t->number;
    m.seen = t->seen;
    m.report = pack_binary(bytes_str(t->report));
    pack_add(out, &m.base);
}

static const struct saved_type type = {.kind = SAVED_HANDLE, .pack = pack};

static struct records *begin(struct saved_state *all)
{
    struct records *r;
    assert_int_equal(records_new(&r), 0);
    saved_init(all, r);
    return r;
}

static void end(struct saved_state *all)
{
    saved_deinit(all);
    records_close(all->records);
}

struct found {
    unsigned n;
    uint64_t sum;
    uint64_t refused; /* The record with this number is rejected. */
};

static bool take(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    struct found *f = arg;
    const Saved__Handle *m = (const Saved__Handle *)message;
    assert_int_not_equal(place, 0);
    f->n++;
    f->sum += m->number * m->seen;
    return m->number != f->refused;
}

static struct found look(struct saved_state *all, uint64_t refused)
{
    struct found f = {.refused = refused};
    saved_restore(all, SAVED_HANDLE, &saved__handle__descriptor, take, &f);
    return f;
}

TEST(next_daemon_restores_saved_records)
{
    struct saved_state all;
    struct thing a = {.number = 2, .seen = 10, .report = "a"};
    struct thing b = {.number = 3, .seen = 100, .report = "b"};
    uint64_t damaged = 0;
    begin(&all);
    saved_begin(&all, &a.saved, &type, 0);
    saved_begin(&all, &b.saved, &type, 0);
    saved_write(&all);
    assert_int_equal(look(&all, 0).sum, 320);
    a.seen = 20;
    saved_changed(&all, &a.saved);
    saved_end(&all, &b.saved);
    saved_changed(&all, &b.saved); /* Marking a removed object does not restore it. */
    saved_write(&all);
    assert_int_equal(look(&all, 0).sum, 40);
    records_put(all.records, &damaged, SAVED_HANDLE, bytes_str("\xff\xff"));
    assert_int_equal(look(&all, 2).n, 1); /* The rejected and the corrupt record are dropped. */
    assert_int_equal(look(&all, 2).n, 0);
    end(&all);
}

/* Return how a process terminates that calls saved_write() after `change`. */
static int end_of_write(void (*change)(struct thing *t))
{
    pid_t pid = fork();
    if (pid == 0) {
        struct saved_state all;
        struct thing t = {.number = 2, .report = ""};
        (void)signal(SIGABRT, SIG_DFL);
        begin(&all);
        saved_begin(&all, &t.saved, &type, 0);
        saved_write(&all);
        change(&t);
        saved_write(&all);
        _exit(0);
    }
    int status;
    assert_int_equal(waitpid(pid, &status, 0), pid);
    return status;
}

static void nothing(struct thing *t)
{
    (void)t;
}

static void a_number(struct thing *t)
{
    t->seen = 1;
}

static void a_text(struct thing *t)
{
    t->report = "changed";
}

TEST(unmarked_change_is_detected)
{
    assert_int_equal(end_of_write(nothing), 0);
    assert_true(WIFSIGNALED(end_of_write(a_number)));
    assert_true(WIFSIGNALED(end_of_write(a_text)));
}
