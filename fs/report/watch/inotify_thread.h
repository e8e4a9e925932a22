/* A thread that replays remote changes as local system calls, so that the kernel generates inotify
 * events for them.
 *
 * The kernel generates inotify events only for local system calls. FUSE_NOTIFY_DELETE produces
 * IN_DELETE_SELF, but not once a process has looked up the name after the lock ended (measured on
 * Linux 6.18), and it never produces directory events. The thread therefore calls mknod, unlink,
 * rename and similar functions on the mount. The resulting FUSE requests are recognized by the
 * thread's ID, which cannot be forged, and are served from memory (inotify_replies.h) without
 * contacting the cluster.  As the only thread that may access the mount, it also evicts names from
 * the kernel's cache.
 *
 * Why this cannot deadlock:
 * - The thread can block for a long time on a directory that another process has locked while its
 *   request waits for the cluster.  The event loop never waits for the thread.
 * - The thread has its own descriptor table, without /dev/fuse.  When the process exits, even by
 *   SIGKILL, the last reference to /dev/fuse is dropped while the thread is still blocked.  The
 *   kernel then fails all requests, which unlocks the directory and lets the thread exit.  (A
 *   write(2) to /dev/fuse, such as FUSE_NOTIFY_DELETE, would itself hold that reference.)
 * - A crashing process does not wait for the thread: it skips the core dump instead.
 *
 * Why this cannot modify another file system: the mount point is opened with O_PATH, and each
 * change first looks up a secret name that only this daemon replies to correctly. The change uses
 * the same descriptor, and never crosses a mount point or symbolic link (fs/host/sys/open_beneath.h).
 *
 * Effect on umount(2): the descriptor refers to a detached bind mount, so the mount itself is busy
 * only during open_tree(2), which sends no FUSE request. A daemon without CAP_SYS_ADMIN cannot
 * create a bind mount, and keeps the mount busy for the duration of each change. */
#ifndef HOLDFAST_FS_REPORT_WATCH_INOTIFY_THREAD_H
#define HOLDFAST_FS_REPORT_WATCH_INOTIFY_THREAD_H

#include <bsd/sys/queue.h>
#include <stdint.h>
#include <sys/types.h>
#include <uthash.h>
#include <uv.h>

/* Maximum number of changes queued for replay; further ones generate no inotify event. */
#define INOTIFY_THREAD_QUEUE_MAX 4096u
/* From this queue length on, a queued creation and the deletion of the same file cancel out. */
#define INOTIFY_THREAD_COALESCE   256u
#define INOTIFY_THREAD_BURST      64u /* The thread pauses after replaying this many changes. */
#define INOTIFY_THREAD_PAUSE_MS   5u
#define INOTIFY_THREAD_PROBES_MAX 1024u
/* Pause after each attempt to evict a file from the kernel's cache (inotify_thread_probe()). */
#define INOTIFY_THREAD_PROBE_US     500u
#define INOTIFY_THREAD_SECRET_BYTES 32u

enum notice_type {
    NOTICE_CREATED,
    NOTICE_DELETED,
    NOTICE_RENAMED,
    NOTICE_PROBE,   /* Reports no change; see inotify_thread_probe(). */
    NOTICE_RECLAIM, /* Reports no change; see inotify_thread_reclaim(). */
};

struct notice {
    enum notice_type type;
    mode_t mode;     /* S_IFREG, S_IFDIR or S_IFLNK. */
    uint64_t number; /* Inode number. */
    uint32_t uid;    /* NOTICE_CREATED: the holder's user ID. */
    char *path;      /* Owned. */
    char *to;        /* NOTICE_RENAMED: the new path. Owned. */
    int error;       /* Result of the replay: 0 or a positive errno. */
    TAILQ_ENTRY(notice) link;
    UT_hash_handle hh; /* In `last_of_path`, if this is the last queued notice of its path. */
};
TAILQ_HEAD(notice_list, notice);

struct inotify_thread;

/* Create the queue of changes to replay for inotify. The thread starts when the first is queued.
 *
 * @dir: absolute path of the mount point; must outlive the result.
 * @on_done: called on the event loop after each attempted notice; may be NULL. */
struct inotify_thread *inotify_thread_new(uv_loop_t *loop,
                                          const char *dir,
                                          void (*on_done)(void *arg, const struct notice *n),
                                          void *arg);

/* Queue a change for replay. Changes are replayed in call order. */
void inotify_thread_created(
    struct inotify_thread *n, const char *path, uint64_t number, mode_t mode, uint32_t uid);
void inotify_thread_deleted(struct inotify_thread *n,
                            const char *path,
                            uint64_t number,
                            mode_t mode);
void inotify_thread_renamed(
    struct inotify_thread *n, const char *path, const char *to, uint64_t number, mode_t mode);

/* Try to evict a file from the kernel's cache. The thread looks up the name and gets ENOENT, so the
 * kernel drops the name, and also the inode unless it is open or watched. Probes have the lowest
 * priority.
 *
 * Return: false if the probe queue is full. */
bool inotify_thread_probe(struct inotify_thread *n, const char *path, uint64_t number);

/* The reply to the probe of an open file, which /proc must not show as deleted.  It is the only error
 * after which every kernel keeps the name.  The probe's result is still ENOENT. */
#define INOTIFY_THREAD_KEEP_ERRNO ENOMEM

/* Make the kernel evict every name of the mount that no process uses, as it does under memory
 * pressure.  This precedes all queued changes and probes.  It requires CAP_SYS_ADMIN, and the first
 * failure is logged. */
void inotify_thread_reclaim(struct inotify_thread *n);

/* Return true if `thread_id` is the inotify thread. */
bool inotify_thread_is_caller(const struct inotify_thread *n, pid_t thread_id);

/* Return the change being replayed, or NULL. Valid only while a request of the thread awaits its
 * reply. */
const struct notice *inotify_thread_current(struct inotify_thread *n);

/* Return the secret name by which the thread recognizes this mount. Its lookup fails with
 * INOTIFY_THREAD_SECRET_ERRNO. */
const char *inotify_thread_secret(const struct inotify_thread *n);
#define INOTIFY_THREAD_SECRET_ERRNO EXFULL

struct inotify_thread_stats {
    uint64_t done;      /* Notices processed. */
    uint64_t coalesced; /* Changes skipped because a create and a delete canceled out. */
    uint64_t dropped;   /* Changes dropped because the queue was full. */
};
struct inotify_thread_stats inotify_thread_stats(struct inotify_thread *n);

/* Reject further changes and ask the thread to exit. Unmount first, so that no system call can
 * hang. The event loop stays active until the thread has exited. */
void inotify_thread_close(struct inotify_thread *n);

/* Free the queue after the event loop has finished. */
void inotify_thread_free(struct inotify_thread *n);

#endif
