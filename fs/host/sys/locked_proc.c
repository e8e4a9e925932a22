#include "fs/host/sys/locked_proc.h"

#include "fs/host/sys/helper_thread.h"
#include "raftstore/base/proc.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/kcmp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define PATH_BYTES 64

static uint32_t waiting_tid;

struct file_call {
    char path[PATH_BYTES];
    ssize_t result; /* That of the system call, or a negative errno. */
    union {
        char text[PROC_STAT_BYTES];
        struct stat st;
    };
};

struct compare_call {
    pid_t pids[2];
    unsigned long fds[2];
    int result;
};

struct descriptors_call {
    uint32_t pid;
    size_t n;
    struct proc_descriptor list[LOCKED_PROC_BATCH];
};

/* ---- In the helper thread, which must not use proc_read() and its spare descriptor ---- */

static ssize_t read_text(const char *path, char *text, size_t size)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd >= 0 ? read(fd, text, size - 1) : -1;
    text[n > 0 ? n : 0] = '\0';
    if (n < 0)
        n = -errno;
    if (fd >= 0)
        (void)close(fd);
    return n;
}

static void call_read(void *data)
{
    struct file_call *c = data;
    c->result = read_text(c->path, c->text, sizeof c->text);
}

static void call_stat(void *data)
{
    struct file_call *c = data;
    c->result = stat(c->path, &c->st) < 0 ? -errno : 0;
}

static void call_readlink(void *data)
{
    struct file_call *c = data;
    c->result = readlink(c->path, c->text, sizeof c->text) < 0 ? -errno : 0;
}

static void call_compare(void *data)
{
    struct compare_call *c = data;
    long r = syscall(SYS_kcmp, c->pids[0], c->pids[1], KCMP_FILE, c->fds[0], c->fds[1]);
    c->result = r < 0 ? -errno : r == 0;
}

/* Return: 0, or a negative errno. */
static int read_descriptor(uint32_t pid, struct proc_descriptor *d)
{
    char path[PATH_BYTES], text[128];
    struct statx st;
    (void)snprintf(path, sizeof path, "/proc/%u/fdinfo/%u", pid, d->number);
    ssize_t n = read_text(path, text, sizeof text);
    if (n <= 0)
        return n < 0 ? (int)n : -ENOENT;
    const char *ino = proc_value(text, "ino");
    d->ino = strtoull(ino, NULL, 10);
    d->mount_id = (uint32_t)strtoul(proc_value(text, "mnt_id"), NULL, 10);
    d->access_mode = (uint32_t)strtoul(proc_value(text, "flags"), NULL, 8) & O_ACCMODE;
    if (ino[0] != '\0')
        return 0;
    /* Linux before 5.14 lacks that line. */
    (void)snprintf(path, sizeof path, "/proc/%u/fd/%u", pid, d->number);
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_INO, &st) < 0)
        return -errno;
    d->ino = st.stx_ino;
    return 0;
}

static void call_descriptors(void *data)
{
    struct descriptors_call *c = data;
    for (size_t i = 0; i < c->n; i++)
        c->list[i].error = read_descriptor(c->pid, &c->list[i]);
}

/* ---- In the caller's thread ---- */

static ssize_t
run_on_file(void (*call)(void *), uint32_t pid, const char *name, struct file_call *c)
{
    (void)snprintf(c->path, sizeof c->path, "/proc/%u/%s", pid, name);
    return helper_thread_run(call, pid, c, sizeof *c) ? c->result : -EWOULDBLOCK;
}

void locked_proc_set_waiting(uint32_t tid)
{
    waiting_tid = tid;
}

/* exec(2) takes its lock only after the other threads of the process have exited. */
static bool has_waiting_thread(uint32_t pid)
{
    return waiting_tid != 0 &&
           (pid == waiting_tid || syscall(SYS_tgkill, (pid_t)pid, (pid_t)waiting_tid, 0) == 0);
}

ssize_t locked_proc_read(uint32_t pid, const char *name, char *text, size_t size)
{
    assert(size <= PROC_STAT_BYTES);
    if (has_waiting_thread(pid))
        return proc_read(pid, name, text, size);
    struct file_call c = {0};
    ssize_t n = run_on_file(call_read, pid, name, &c);
    (void)snprintf(text, size, "%s", c.text);
    return n < (ssize_t)size ? n : (ssize_t)size - 1;
}

int locked_proc_stat(uint32_t pid, const char *name, struct stat *ret)
{
    struct file_call c = {0};
    int r = (int)run_on_file(call_stat, pid, name, &c);
    *ret = c.st;
    return r;
}

int locked_proc_has_path(uint32_t pid, uint32_t fd)
{
    char name[32];
    struct file_call c = {0};
    (void)snprintf(name, sizeof name, "fd/%u", fd);
    int r = (int)run_on_file(call_readlink, pid, name, &c);
    return r < 0 ? r : c.text[0] == '/';
}

int locked_proc_is_same_open(uint32_t pid, uint32_t fd, uint32_t other_pid, uint32_t other_fd)
{
    struct compare_call c = {{(pid_t)pid, (pid_t)other_pid}, {fd, other_fd}, -EWOULDBLOCK};
    (void)helper_thread_run(call_compare, (uint64_t)pid << 32 | other_pid, &c, sizeof c);
    return c.result;
}

int locked_proc_descriptors(uint32_t pid, struct proc_descriptor *list, size_t n)
{
    struct descriptors_call c = {.pid = pid, .n = n};
    assert(n > 0 && n <= LOCKED_PROC_BATCH);
    memcpy(c.list, list, n * sizeof list[0]);
    /* A PID has at most 22 bits. */
    uint64_t key = (uint64_t)n << 56 | (uint64_t)pid << 32 | list[0].number;
    if (!helper_thread_run(call_descriptors, key, &c, sizeof c))
        return -EWOULDBLOCK;
    memcpy(list, c.list, n * sizeof list[0]);
    return 0;
}
