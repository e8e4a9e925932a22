/* Tests that the store keeps every acknowledged write, and invents none, when its process is
 * killed.
 *
 * A child writes random operations in small batches.  Before each batch it records the acknowledged
 * state and the operations in flight in shared memory.  After the kill, the directory must hold
 * that state plus the effect of a prefix of those operations. */
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/unit/raftstore/store/fault_vfs.h"
#include "tests/unit/raftstore/store/store_harness.h"
#include "tests/unit/support/test.h"

#define BATCH_MAX 8

struct shared {
    struct model acknowledged;
    struct op ops[BATCH_MAX];
    unsigned n_ops;
    unsigned n_batches;
    bool ready; /* The child has opened the store. */
};

static struct rig rig;
static struct shared *shared;
static struct model candidate;
/* Prevents a power cut while the child acknowledges a batch. */
static pthread_mutex_t acknowledge = PTHREAD_MUTEX_INITIALIZER;

/* Run the child process.  Never returns; the exit code identifies a failure. */
static void child(uint64_t seed)
{
    struct random rng = {seed};
    rig.by_loop = seed % 2 == 0;
    /* The parent may fail while this one is stopped; it would hold on to the output for ever. */
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0)
        _exit(5);
    if (rig_open(&rig, RIG_FILE_BYTES) != 0) {
        (void)fprintf(stderr, "child: %s\n", rig.sentence);
        _exit(2);
    }
    store_loaded_free(rig.store);
    unsigned n_done = 0;
    __atomic_store_n(&shared->ready, true, __ATOMIC_SEQ_CST);
    for (;;) {
        struct model now = shared->acknowledged;
        unsigned n = 1 + (unsigned)random_below(&rng, BATCH_MAX);
        for (unsigned i = 0; i < n; i++) {
            op_random(&now, &rng, &shared->ops[i]);
            model_apply(&now, &shared->ops[i]);
        }
        __atomic_store_n(&shared->n_ops, n, __ATOMIC_SEQ_CST);
        struct model before = shared->acknowledged;
        for (unsigned i = 0; i < n; i++) {
            rig_write(&rig, &before, &shared->ops[i]);
            model_apply(&before, &shared->ops[i]);
            n_done += shared->ops[i].snapshot_index != 0;
        }
        if (!rig_wait(&rig) || !rig_wait_done(&rig, n_done))
            _exit(3);
        pthread_mutex_lock(&acknowledge);
        /* Acknowledge the batch. n_batches is odd during the update, so that the parent can
         * recognize an inconsistent state. */
        __atomic_store_n(&shared->n_batches, shared->n_batches + 1, __ATOMIC_SEQ_CST);
        shared->acknowledged = before;
        __atomic_store_n(&shared->n_ops, 0, __ATOMIC_SEQ_CST);
        __atomic_store_n(&shared->n_batches, shared->n_batches + 1, __ATOMIC_SEQ_CST);
        pthread_mutex_unlock(&acknowledge);
    }
}

/* Return true if the child has opened the store and some batch has been acknowledged.  Without the
 * second condition, every crash on a slow machine could precede the first batch. */
static bool child_is_writing(void)
{
    return __atomic_load_n(&shared->ready, __ATOMIC_SEQ_CST) &&
           __atomic_load_n(&shared->n_batches, __ATOMIC_SEQ_CST) > 0;
}

/* A thread in the child that simulates a power loss after a random delay. */
static void *cut(void *arg)
{
    struct random rng = {*(uint64_t *)arg};
    if (random_below(&rng, 3) != 0) /* Otherwise cut power while the store opens. */
        while (!child_is_writing())
            (void)usleep(500);
    (void)usleep((useconds_t)random_below(&rng, 60000));
    pthread_mutex_lock(&acknowledge);
    fault_vfs_cut(random_next(&rng));
    _exit(0);
}

/* Open the store and check that it is in one of the allowed states. */
static void check(void)
{
    int error = rig_open(&rig, RIG_FILE_BYTES);
    if (error != 0)
        print_error("%s\n", rig.sentence);
    assert_int_equal(error, 0);
    candidate = shared->acknowledged;
    uint64_t installed = 0; /* A snapshot without drop_log may become durable after later writes. */
    const char *first = model_compare(&candidate, rig.loaded);
    const char *difference = first;
    for (unsigned n = 0; difference != NULL && n < shared->n_ops; n++) {
        model_apply(&candidate, &shared->ops[n]);
        installed = shared->ops[n].install ? shared->ops[n].snapshot_index : installed;
        uint64_t newest = candidate.snapshot_index;
        for (unsigned m = 0; difference != NULL && m <= n + 1; m++) {
            candidate.snapshot_index =
                m == 0 ? shared->acknowledged.snapshot_index : shared->ops[m - 1].snapshot_index;
            if ((m > 0 && candidate.snapshot_index == 0) || candidate.snapshot_index < installed)
                continue;
            difference = model_compare(&candidate, rig.loaded);
        }
        if (difference != NULL)
            candidate.snapshot_index = newest;
    }
    if (difference != NULL)
        print_error("differs from acknowledged: %s; with all ops: %s\n", first, difference);
    assert_null(difference);
    rig_close(&rig);
    shared->acknowledged = candidate;
    shared->n_ops = 0;
}

static int setup(void **state)
{
    (void)state;
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    assert_true(shared != MAP_FAILED);
    rig_init(&rig);
    char *sentence = NULL;
    assert_int_equal(rig_open(&rig, RIG_FILE_BYTES), 0);
    assert_int_equal(store_initialise(rig.store, 1, 77, NULL, 0, &sentence), 0);
    rig_close(&rig);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    rig_deinit(&rig);
    (void)munmap(shared, sizeof *shared);
    return 0;
}

/* Return true if the child is updating the shared state, which is then inconsistent. */
static bool acknowledging(void)
{
    return __atomic_load_n(&shared->n_batches, __ATOMIC_SEQ_CST) % 2 != 0;
}

TEST(test_acknowledged_writes_survive_sigkill, setup, teardown)
{
    struct random rng = {42};
    const char *rounds = getenv("HOLDFAST_CRASH_ROUNDS");
    int n = rounds != NULL ? (int)strtol(rounds, NULL, 10) : 40;
    for (int round = 0; round < n; round++) {
        uint64_t seed = random_next(&rng);
        shared->ready = false;
        pid_t pid = fork();
        assert_true(pid >= 0);
        if (pid == 0)
            child(seed);
        /* Every third round kills while the store is being opened. */
        if (round % 3 != 0)
            while (!child_is_writing() && waitpid(pid, NULL, WNOHANG) == 0)
                (void)usleep(500);
        (void)usleep((useconds_t)random_below(&rng, 60000));
        assert_int_equal(kill(pid, SIGSTOP), 0);
        int status;
        assert_int_equal(waitpid(pid, &status, WUNTRACED), pid);
        assert_true(WIFSTOPPED(status)); /* Fails if the child has exited. */
        while (acknowledging()) {
            assert_int_equal(kill(pid, SIGCONT), 0);
            (void)usleep(1000);
            assert_int_equal(kill(pid, SIGSTOP), 0);
            assert_int_equal(waitpid(pid, &status, WUNTRACED), pid);
        }
        assert_int_equal(kill(pid, SIGKILL), 0);
        assert_int_equal(waitpid(pid, &status, 0), pid);
        check();
    }
    assert_true(shared->n_batches > 0);
}

/* Repeatedly pause the child and check a copy of its directory, which is what a process crash
 * would leave. */
TEST(test_directory_is_consistent_whenever_the_writer_is_paused, setup, teardown)
{
    struct random rng = {43};
    pid_t pid = fork();
    assert_true(pid >= 0);
    if (pid == 0)
        child(7);
    char live[sizeof rig.directory];
    memcpy(live, rig.directory, sizeof live);
    for (int round = 0; round < 25; round++) {
        int status;
        (void)usleep((useconds_t)random_below(&rng, 30000));
        do {
            (void)usleep(500);
            assert_int_equal(kill(pid, SIGSTOP), 0);
            assert_int_equal(waitpid(pid, &status, WUNTRACED), pid);
            assert_true(WIFSTOPPED(status));
            if (!acknowledging())
                break;
            assert_int_equal(kill(pid, SIGCONT), 0);
        } while (true);
        struct shared kept = *shared;
        (void)snprintf(rig.directory, sizeof rig.directory, "%.500s.copy", live);
        copy_tree(live, rig.directory);
        check();
        remove_tree(rig.directory);
        memcpy(rig.directory, live, sizeof live);
        *shared = kept;
        assert_int_equal(kill(pid, SIGCONT), 0);
    }
    assert_int_equal(kill(pid, SIGKILL), 0);
    assert_int_equal(waitpid(pid, NULL, 0), pid);
}

/* Each unsynced sector is randomly kept or lost. */
TEST(test_acknowledged_writes_survive_power_loss, setup, teardown)
{
    struct random rng = {44};
    const char *rounds = getenv("HOLDFAST_CRASH_ROUNDS");
    int n = rounds != NULL ? (int)strtol(rounds, NULL, 10) : 40;
    for (int round = 0; round < n; round++) {
        uint64_t seed = random_next(&rng);
        shared->ready = false;
        pid_t pid = fork();
        assert_true(pid >= 0);
        if (pid == 0) {
            pthread_t thread;
            fault_vfs_install();
            fault_vfs_track();
            if (pthread_create(&thread, NULL, cut, &seed) != 0)
                _exit(4);
            child(seed);
        }
        int status;
        assert_int_equal(waitpid(pid, &status, 0), pid);
        assert_int_equal(status, 0);
        check();
    }
    assert_true(shared->n_batches > 0);
}
