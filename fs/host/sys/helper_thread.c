#include "fs/host/sys/helper_thread.h"

#include "raftstore/base/buf.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/log.h"
#include "raftstore/base/proc.h"

#include <assert.h>
#include <errno.h>
#include <linux/close_range.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define HELPERS_MAX    1024u
#define STACK_BYTES    ((size_t)256 * 1024)
#define CHECK_NS       NS_PER_MS /* The interval at which the caller checks the helper's state. */
#define ASLEEP_CHECKS  3u        /* A helper that sleeps at so many checks in a row is blocked. */
#define UNKNOWN_CHECKS 100u      /* The same if /proc does not show its state. */

struct helper {
    pthread_t thread;
    sem_t start, done;
    _Atomic pid_t calling_tid; /* The helper's thread ID during the call, and otherwise 0. */
    bool is_busy;              /* The caller has posted `start`, and has not yet taken `done`. */
    void (*call)(void *data);  /* NULL makes the thread exit. */
    uint64_t key;
    alignas(max_align_t) char data[HELPER_DATA_BYTES];
};

static struct helper *helpers[HELPERS_MAX];
static unsigned n_helpers;

static void *serve(void *arg)
{
    struct helper *h = arg;
    /* SIGKILL does not end every wait.  A dead daemon's helper must not keep its sockets and file
     * locks, because the next daemon needs them in order to send the reply that ends the wait. */
    (void)syscall(SYS_close_range, 0u, ~0u, CLOSE_RANGE_UNSHARE);
    for (pid_t tid = gettid();;) {
        if (sem_wait(&h->start) < 0)
            continue;
        if (h->call == NULL)
            return NULL;
        h->calling_tid = tid;
        h->call(h->data);
        h->calling_tid = 0;
        (void)sem_post(&h->done);
    }
}

static bool is_idle(struct helper *h)
{
    h->is_busy = h->is_busy && sem_trywait(&h->done) < 0;
    return !h->is_busy;
}

/* Stop an idle helper.  The last one takes its place. */
static void stop_helper(unsigned index)
{
    struct helper *h = helpers[index];
    h->call = NULL;
    (void)sem_post(&h->start);
    (void)pthread_join(h->thread, NULL);
    free(h);
    helpers[index] = helpers[--n_helpers];
}

/* ThreadSanitizer lets a child start no thread if its parent had several. */
static void stop_idle_helpers(void)
{
    for (unsigned i = n_helpers; i-- > 0;) {
        if (is_idle(helpers[i]))
            stop_helper(i);
    }
}

/* A child inherits no thread. */
static void forget_helpers(void)
{
    while (n_helpers > 0)
        free(helpers[--n_helpers]);
}

/* Return: 0, or a negative errno. */
static int start_helper(void)
{
    static bool handles_fork;
    pthread_attr_t attributes;
    sigset_t all, old;
    handles_fork = handles_fork || pthread_atfork(stop_idle_helpers, NULL, forget_helpers) == 0;
    if (!handles_fork || n_helpers == HELPERS_MAX || pthread_attr_init(&attributes) != 0)
        return -EAGAIN;
    struct helper *h = xcalloc(1, sizeof *h);
    (void)sem_init(&h->start, 0, 0);
    (void)sem_init(&h->done, 0, 0);
    (void)pthread_attr_setstacksize(&attributes, STACK_BYTES); /* The default size also works. */
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &old);
    int error = pthread_create(&h->thread, &attributes, serve, h);
    (void)pthread_sigmask(SIG_SETMASK, &old, NULL);
    (void)pthread_attr_destroy(&attributes);
    if (error != 0)
        free(h);
    else
        helpers[n_helpers++] = h;
    return -error;
}

/* Return the state letter of proc(5), or '\0' if it is unknown.  Outside its call, a helper counts
 * as running. */
static char state_of(const struct helper *h)
{
    char name[32], text[512];
    pid_t tid = h->calling_tid;
    if (tid == 0)
        return 'R';
    (void)snprintf(name, sizeof name, "task/%d/status", (int)tid);
    (void)proc_read(0, name, text, sizeof text);
    return proc_value(text, "State")[0];
}

static bool is_asleep(char state)
{
    return state == 'D' || state == 'S';
}

/* Wait for the end of a helper's call.  Return: false if the call is blocked. */
static bool await_call(struct helper *h)
{
    for (unsigned n_asleep = 0, n_unknown = 0; h->is_busy;) {
        struct timespec until;
        (void)clock_gettime(CLOCK_MONOTONIC, &until);
        uint64_t ns = (uint64_t)until.tv_nsec + CHECK_NS;
        until = (struct timespec){until.tv_sec + (time_t)(ns / NS_PER_S), (long)(ns % NS_PER_S)};
        h->is_busy = sem_clockwait(&h->done, CLOCK_MONOTONIC, &until) < 0;
        char state = state_of(h);
        n_asleep = is_asleep(state) ? n_asleep + 1 : 0;
        n_unknown += state == '\0';
        if (n_asleep == ASLEEP_CHECKS || n_unknown == UNKNOWN_CHECKS)
            return false;
    }
    return true;
}

bool helper_thread_run(void (*call)(void *data), uint64_t key, void *data, size_t size)
{
    struct helper *h = NULL;
    assert(size <= HELPER_DATA_BYTES);
    for (unsigned i = n_helpers; i-- > 0;) {
        struct helper *other = helpers[i];
        bool is_same = !is_idle(other) && other->call == call && other->key == key;
        if (is_same && (is_asleep(state_of(other)) || !await_call(other)))
            return false;
        if (!other->is_busy && h != NULL)
            stop_helper(i);
        else if (!other->is_busy)
            h = other;
    }
    int r = h == NULL ? start_helper() : 0;
    if (r < 0) {
        /* A stall is rare and only costs a restart, but a missing result could spare a job. */
        LOG_WARN_LIMITED("cannot start a thread to read /proc, so a read may stall the mount; "
                         "check the mount's limits on tasks and memory",
                         "error=\"%s\"", strerror(-r));
        call(data);
        return true;
    }
    h = h != NULL ? h : helpers[n_helpers - 1];
    h->call = call;
    h->key = key;
    h->is_busy = true;
    memcpy(h->data, data, size);
    (void)sem_post(&h->start);
    if (!await_call(h))
        return false;
    memcpy(data, h->data, size);
    return true;
}
