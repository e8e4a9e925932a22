#include "tools/bench/holdfast_bench/processes.h"

#include "raftstore/base/clock.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

int bench_pids_parse(const char *text, pid_t *pids, unsigned *n_pids)
{
    char *end;

    for (const char *p = text; *n_pids < BENCH_PIDS_MAX; p = end + 1) {
        long pid = strtol(p, &end, 10);
        if (end == p || pid <= 0 || pid > INT32_MAX || (*end != ',' && *end != '\0'))
            return -EINVAL;
        pids[(*n_pids)++] = (pid_t)pid;
        if (*end == '\0')
            return 0;
    }
    return -EINVAL;
}

void *bench_shared_alloc(size_t size)
{
    void *p = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

    if (p == MAP_FAILED) {
        perror("mmap");
        exit(1);
    }
    return p;
}

uint64_t bench_cpu_ns(const pid_t *pids, unsigned n_pids)
{
    uint64_t ticks = 0;

    for (unsigned i = 0; i < n_pids; i++) {
        char path[64];
        char text[1024];
        uint64_t user = 0;
        uint64_t system = 0;
        (void)snprintf(path, sizeof path, "/proc/%d/stat", (int)pids[i]);
        FILE *f = fopen(path, "re");
        if (f == NULL)
            continue;
        size_t n = fread(text, 1, sizeof text - 1, f);
        text[n] = '\0';
        (void)fclose(f);
        /* Read user and system CPU time (fields 14 and 15 of /proc/PID/stat). Start after the
         * command name, which can contain any character. */
        const char *p = strrchr(text, ')');
        if (p != NULL &&
            sscanf(p + 1, " %*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %" SCNu64 " %" SCNu64,
                   &user, &system) == 2)
            ticks += user + system;
    }
    return ticks * (NS_PER_S / (uint64_t)sysconf(_SC_CLK_TCK));
}
