/* Tests that memory is returned to the system after a peak, and that its limit is detected. */
#include "raftstore/base/memory.h"
#include "raftstore/base/sanitized.h"

#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/unit/support/support.h"
#include "tests/unit/support/test.h"

#define MIB (1024 * 1024)

/* Avoids malloc(), because a new block at the top of the heap would prevent trimming. */
static long resident_mib(void)
{
    char text[200] = "";
    int fd = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    assert_true(fd >= 0);
    assert_true(read(fd, text, sizeof text - 1) > 0);
    (void)close(fd);
    return strtol(strchr(text, ' '), NULL, 10) * sysconf(_SC_PAGESIZE) / MIB;
}

/* Return the MiB that stay resident after allocating and freeing a 16 MiB queue and then 24 MiB
 * of small blocks. */
static long left_by_a_peak(void)
{
    enum { N = 24 * 256 };
    static void *small[N];
    long before = resident_mib();
    void *volatile queue = malloc(16 * MIB);
    assert_non_null(queue);
    memset(queue, 1, 16 * MIB);
    free(queue);
    for (int i = 0; i < N; i++) {
        small[i] = malloc(4000);
        assert_non_null(small[i]);
        memset(small[i], 1, 4000);
    }
    assert_uint_in_range(resident_mib() - before, 20, 40);
    for (int i = 0; i < N; i++)
        free(small[i]);
    return resident_mib() - before;
}

/* qemu-user can map libraries right after the program break.  glibc then extends the heap with
 * mmap(), and never trims those extensions. */
static bool heap_can_grow(void)
{
    char *end = sbrk(0);
    if (brk(end + 32 * MIB) < 0)
        return false;
    assert_int_equal(brk(end), 0);
    return true;
}

TEST(memory_is_returned_to_the_system_after_a_peak)
{
    int status;
    if (SANITIZED_ADDRESS || SANITIZED_THREAD) /* Sanitizers replace the allocator. */
        SKIP("the sanitizer replaces the allocator");
    if (!heap_can_grow())
        SKIP("brk() cannot extend the heap, as under qemu-user, so glibc cannot trim it");
    pid_t pid = fork(); /* Keep glibc's adaptive thresholds out of the parent. */
    assert_true(pid >= 0);
    if (pid == 0) {
        memory_init();
        _exit((int)left_by_a_peak());
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFEXITED(status));
    assert_uint_in_range(WEXITSTATUS(status), 0, 2 * MEMORY_SPARE_BYTES / MIB);
}

TEST(lowest_limit_of_a_cgroup_and_its_ancestors_applies)
{
    /* Each path with its contents, or NULL for a directory. */
    static const char *const tree[][2] = {
        {"a", NULL},         {"a/memory.max", "3000\n"},
        {"a/b", NULL},       {"a/b/memory.max", "max\n"},
        {"a/c", NULL},       {"a/c/memory.high", "2000\n"},
        {"memory", NULL},    {"memory/memory.limit_in_bytes", "1000\n"},
        {"memory/ns", NULL}, {"memory/ns/memory.stat", "cache 7\nhierarchical_memory_limit 900\n"},
    };
    enum { N = sizeof tree / sizeof tree[0] };
    char root[] = "/tmp/holdfast-cgroup-XXXXXX", paths[N][80];
    assert_non_null(mkdtemp(root));
    for (unsigned i = 0; i < N; i++) {
        (void)snprintf(paths[i], sizeof paths[i], "%s/%s", root, tree[i][0]);
        if (tree[i][1] == NULL) {
            assert_int_equal(mkdir(paths[i], 0700), 0);
            continue;
        }
        FILE *file = fopen(paths[i], "we");
        assert_non_null(file);
        assert_true(fputs(tree[i][1], file) >= 0);
        assert_int_equal(fclose(file), 0);
    }
    assert_int_equal(memory_cgroup_limit_bytes("", root), 0);
    assert_int_equal(memory_cgroup_limit_bytes("0::/\n", root), 0);
    assert_int_equal(memory_cgroup_limit_bytes("0::/a/b\n", root), 3000);
    assert_int_equal(memory_cgroup_limit_bytes("0::/a/c\n", root), 2000);
    /* In a container with cgroup v1, the process's own cgroup is mounted as the root. */
    assert_int_equal(memory_cgroup_limit_bytes("4:memory:/docker/1\n0::/a\n", root), 1000);
    assert_int_equal(memory_cgroup_limit_bytes("4:memory:/ns\n", root), 900);
    for (unsigned i = N; i-- > 0;)
        assert_int_equal(remove(paths[i]), 0);
    assert_int_equal(rmdir(root), 0);
}

TEST(limit_that_only_lxcfs_shows_applies)
{
    char meminfo[] = "/tmp/holdfast-meminfo-XXXXXX";
    int fd = mkstemp(meminfo), status;
    assert_true(dprintf(fd, "MemTotal:          65536 kB\nMemFree:            1024 kB\n") > 0);
    assert_int_equal(close(fd), 0);
    pid_t pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        if (unshare(CLONE_NEWNS) < 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0 ||
            mount(meminfo, "/proc/meminfo", NULL, MS_BIND, NULL) < 0)
            _exit(1);
        _exit(memory_limit_bytes() == 64 * MIB ? 0 : 2);
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(unlink(meminfo), 0);
    if (WIFEXITED(status) && WEXITSTATUS(status) == 1)
        SKIP("this process may not create a mount namespace");
    assert_int_equal(status, 0);
}
