/* A library that tools/bench/stalls preloads into a daemon to measure the turns of its event loop.
 *
 * It needs no support from the daemon, so it measures every release in the same way.  The results
 * are in the shared file $STALLS_PROBE_FILE, which the benchmark reads and resets. */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

struct probe_results {
    uint64_t turn_max_ns; /* CPU time of the longest turn. */
    uint64_t n_loops;     /* Grows when a mount replaces its daemon. */
    uint64_t n_turns;
};

static volatile struct probe_results *results;
static uint64_t turn_from_ns;

/* Waiting for events takes no CPU time, so the time between two calls is that of one turn. */
static void on_turn(uv_prepare_t *handle)
{
    struct timespec now;
    (void)handle;
    if (clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now) < 0)
        abort();
    uint64_t now_ns = (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
    if (turn_from_ns != 0 && now_ns - turn_from_ns > results->turn_max_ns)
        results->turn_max_ns = now_ns - turn_from_ns;
    turn_from_ns = now_ns;
    results->n_turns++;
}

static void map_results(const char *path)
{
    int fd = open(path, O_RDWR | O_CLOEXEC);
    results = mmap(NULL, sizeof *results, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (results == MAP_FAILED)
        abort();
    (void)close(fd);
}

int uv_run(uv_loop_t *loop, uv_run_mode mode)
{
    int (*run)(uv_loop_t *, uv_run_mode);
    *(void **)&run = dlsym(RTLD_NEXT, "uv_run");
    const char *path = getenv("STALLS_PROBE_FILE");
    if (path == NULL || results != NULL || mode != UV_RUN_DEFAULT)
        return run(loop, mode);

    static uv_prepare_t handle;
    map_results(path);
    results->n_loops++;
    (void)uv_prepare_init(loop, &handle);
    (void)uv_prepare_start(&handle, on_turn);
    uv_unref((uv_handle_t *)&handle);
    (void)run(loop, mode);
    if (!uv_is_closing((uv_handle_t *)&handle))
        uv_close((uv_handle_t *)&handle, NULL);
    return run(loop, UV_RUN_NOWAIT);
}
