/* Measures the disk's lower bound on lock latency. Three threads concurrently write and sync one
 * log each, and an entry counts as committed once two of them have finished. */
#include "raftstore/base/clock.h"
#include "tools/bench/holdfast_bench/histogram.h"
#include "tools/bench/peers_load/load.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define LOGS        3u
#define ENTRY_BYTES 4096u
#define LOG_ENTRIES 1024u /* Log blocks are preallocated and reused, as in a real store. */

struct disk_log {
    pthread_t thread;
    sem_t begin;
    sem_t *done; /* Shared by all logs. */
    int fd;
    int status; /* Negative errno of the first failure. */
    bool end;
};

static int write_entry(int fd, unsigned number)
{
    static const char entry[ENTRY_BYTES] = {'x'};
    ssize_t n = pwrite(fd, entry, sizeof entry, (off_t)(number % LOG_ENTRIES * ENTRY_BYTES));

    return n == (ssize_t)sizeof entry ? 0 : n < 0 ? -errno : -ENOSPC;
}

static void *log_main(void *arg)
{
    struct disk_log *log = arg;

    for (unsigned i = 0;; i++) {
        while (sem_wait(&log->begin) != 0)
            ;
        if (log->end)
            return NULL;
        int r = write_entry(log->fd, i);
        if (r == 0 && fdatasync(log->fd) != 0)
            r = -errno;
        if (log->status == 0)
            log->status = r;
        (void)sem_post(log->done);
    }
}

/* Create an unnamed, fully written log file. Return: its descriptor or a negative errno. */
static int make_log(const char *directory)
{
    int fd = open(directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    int r = fd < 0 ? -errno : 0;

    for (unsigned i = 0; i < LOG_ENTRIES && r == 0; i++)
        r = write_entry(fd, i);
    if (r == 0 && fsync(fd) != 0)
        r = -errno;
    if (r != 0 && fd >= 0)
        (void)close(fd);
    return r != 0 ? r : fd;
}

static void wait_for(sem_t *done, unsigned n)
{
    while (n > 0)
        n -= sem_wait(done) == 0;
}

static void measure(struct disk_log *logs, sem_t *done, uint64_t window_ms, struct histogram *times)
{
    uint64_t end_ns = clock_mono_ns(clock_system()) + window_ms * NS_PER_MS;
    uint64_t now;

    do {
        uint64_t sent_ns = clock_mono_ns(clock_system());
        for (unsigned i = 0; i < LOGS; i++)
            (void)sem_post(&logs[i].begin);
        wait_for(done, LOGS / 2 + 1);
        now = clock_mono_ns(clock_system());
        histogram_add(times, now - sent_ns);
        wait_for(done, LOGS - (LOGS / 2 + 1));
    } while (now < end_ns);
}

int load_disk_run(const struct load_options *o)
{
    struct disk_log logs[LOGS] = {0};
    struct histogram *times = calloc(1, sizeof *times);
    unsigned n_started = 0;
    sem_t done;
    int r = 0;

    if (times == NULL || sem_init(&done, 0, 0) != 0)
        abort();
    for (; n_started < LOGS && r == 0; n_started++) {
        struct disk_log *log = &logs[n_started];
        log->done = &done;
        log->fd = make_log(o->targets[0]);
        if (log->fd < 0 || sem_init(&log->begin, 0, 0) != 0)
            r = log->fd < 0 ? log->fd : -errno;
        else
            r = -pthread_create(&log->thread, NULL, log_main, log);
        if (r != 0)
            break;
    }
    if (r == 0)
        measure(logs, &done, o->window_ms, times);
    for (unsigned i = 0; i < n_started; i++) {
        logs[i].end = true;
        (void)sem_post(&logs[i].begin);
        (void)pthread_join(logs[i].thread, NULL);
        (void)close(logs[i].fd);
        r = r != 0 ? r : logs[i].status;
    }
    if (r != 0)
        (void)fprintf(stderr, "peers-load: %s: %s\n", o->targets[0], strerror(-r));
    else
        printf("{\"entry_p50_us\":%.1f,\"entry_p99_us\":%.1f}\n",
               (double)histogram_quantile_ns(times, 0.5) / 1e3,
               (double)histogram_quantile_ns(times, 0.99) / 1e3);
    free(times);
    return r;
}
