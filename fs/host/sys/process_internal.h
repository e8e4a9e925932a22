/* Declarations shared by the files that implement process.h. */
#ifndef HOLDFAST_FS_HOST_SYS_PROCESS_INTERNAL_H
#define HOLDFAST_FS_HOST_SYS_PROCESS_INTERNAL_H

#include "fs/host/sys/process.h"

#include <stddef.h>

/* ---- process_read.c ---- */

/* The fields of /proc/PID/stat that the mount uses. */
struct stat_line {
    char state;       /* State of the main thread; 'Z' if it has exited. */
    uint32_t parent;  /* PID of the parent. */
    uint32_t session; /* Session ID. */
    bool has_terminal;
    uint64_t start;    /* Start time in clock ticks since boot. */
    int n_threads;     /* num_threads, which includes a main thread that has exited. */
    int exit_code;     /* exit_code: the wait status of a zombie. */
    char name[16 + 1]; /* Command name (comm). */
};

/* The fields of /proc/PID/status that the mount uses. */
struct status_lines {
    uint32_t leader; /* Tgid: the process that the thread belongs to. */
    bool is_init;    /* The process is PID 1 of its innermost PID namespace. */
};

enum liveness { RUNNING, EXITED, UNKNOWN };

/* Read a small file of /proc/PID that has no lock as a string.
 *
 * Return: 0; -ESRCH if no process has this pid; -EACCES if /proc hides the process; another negative
 * errno if the read failed, which implies nothing about the process. */
int process_read_file(uint32_t pid, const char *name, char *out, size_t size);

/* Parse /proc/PID/stat.  Return: as process_read_file(); -EWOULDBLOCK during an exec. */
int process_read_stat(uint32_t pid, struct stat_line *ret);

/* Parse /proc/TID/status.  Return: as process_read_file(). */
int process_read_status(uint32_t tid, struct status_lines *ret);

/* Return: a pidfd (close-on-exec); -ESRCH if no process has this pid; another negative errno. */
int process_open_pidfd(uint32_t pid);

enum liveness pidfd_liveness(int pidfd);

/* Read /proc/PID/stat of a running process.  If the pidfd was opened earlier and the process still
 * runs afterwards, the data cannot belong to another process with the same pid.
 *
 * @pidfd: negative if none could be opened.
 * Return: as process_read_file(); -ESRCH also for a zombie.  During an exec, the start may be provisional. */
int process_read_running(uint32_t pid, int pidfd, struct stat_line *ret);

/* Return true if `uid` is the real or saved user of a process, and /proc shows that process.  This
 * costs a fraction of reading `status`, but the ioctl needs Linux 6.13. */
bool process_has_user(uint32_t pid, int pidfd, uint32_t uid);

/* Return how an exited process ended. */
enum process_end process_read_end(struct process_id id, int pidfd);

/* ---- process_signal.c ---- */

/* Check that the user `uid` could signal the process of a pidfd.  Return: as process_signal(). */
int process_probe_signal(uint32_t pid, int pidfd, uint32_t uid);

#endif
