#include "fs/report/watch/inotify_thread.h"

#include "fs/host/sys/open_beneath.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"
#include "raftstore/base/random.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/mount.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define THREAD_WAKE_FD 3 /* The eventfd's number in the thread's own descriptor table. */

struct inotify_thread {
    uv_loop_t *loop;
    const char *dir;
    char secret[INOTIFY_THREAD_SECRET_BYTES + 1];
    void (*on_done)(void *arg, const struct notice *n);
    void *arg;
    bool started; /* The thread exists, and `wake` must be closed. */
    bool closed;
    bool warned;            /* The warning about undeliverable events has been logged. */
    bool warned_of_reclaim; /* The warning about a failed eviction has been logged. */
    int wake_fd;            /* An eventfd, or -1. */
    uv_poll_t wake;         /* Fires when `finished` has entries or the thread has exited. */
    pthread_t thread;
    _Atomic pid_t thread_id; /* 0 while the thread is not running. */
    pthread_mutex_t mutex;   /* Protects all following fields except `stats`. */
    pthread_cond_t more;     /* Signaled when work is queued or `stop` is set. */
    bool stop;
    bool ended;
    struct notice *reclaim; /* Processed first; NULL if none is requested. */
    struct notice_list queue;
    unsigned n_queued;
    struct notice_list probes; /* Processed only when `queue` is empty. */
    unsigned n_probes;
    struct notice *last_of_path; /* Hash table: the last notice in `queue` for each path. */
    struct notice *current;
    struct notice_list finished;
    struct inotify_thread_stats stats;
};

static void notice_free(struct notice *notice)
{
    free(notice->path);
    free(notice->to);
    free(notice);
}

/* ---- Thread side. Must not log, because the thread has its own descriptor table. ---- */

/* Open the directory that contains `path`.  Return: a descriptor or a negative errno. */
static int open_directory(int root, const char *path)
{
    char *directory = xstrdup(path), *slash = strrchr(directory, '/');
    *(slash != NULL ? slash : directory) = '\0';
    int fd = open_beneath(root, directory);
    free(directory);
    return fd;
}

static const char *last_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash != NULL ? slash + 1 : path;
}

static int change(int directory, int to, const struct notice *n)
{
    const char *name = last_name(n->path);
    struct stat st;
    if (n->type == NOTICE_PROBE)
        return fstatat(directory, name, &st, AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT);
    if (n->to != NULL)
        return renameat2(directory, name, to, last_name(n->to), RENAME_NOREPLACE);
    if (n->type == NOTICE_DELETED)
        return unlinkat(directory, name, n->mode == S_IFDIR ? AT_REMOVEDIR : 0);
    if (n->mode == S_IFDIR)
        return mkdirat(directory, name, 0700);
    if (n->mode == S_IFLNK)
        return symlinkat("-", directory, name);
    return mknodat(directory, name, S_IFREG | 0600, 0);
}

/* The thread's descriptor for the root directory of the mount. */
struct mount_root {
    int fd;        /* -1: closed. */
    bool is_clone; /* `fd` is a detached bind mount, which does not make the mount busy. */
};

/* Open the root directory of the mount. umount(2) fails with EBUSY while a descriptor refers to the
 * mount, so use a detached bind mount. Creating one requires CAP_SYS_ADMIN; without it, open the
 * mount point itself.
 *
 * Return: 0 or a positive errno. */
static int mount_root_open(struct mount_root *root, const char *dir)
{
    root->fd = (int)syscall(SYS_open_tree, AT_FDCWD, dir, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
    root->is_clone = root->fd >= 0;
    if (!root->is_clone)
        root->fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    return root->fd < 0 ? errno : 0;
}

static void mount_root_close(struct mount_root *root)
{
    if (root->fd >= 0)
        (void)close(root->fd);
    root->fd = -1;
}

/* Reconfigure the file system without changing an option.  As in every remount, the kernel then
 * evicts its unused names.  Return: 0 or a positive errno. */
static int reclaim(int root)
{
    int context = (int)syscall(SYS_fspick, root, "", FSPICK_EMPTY_PATH | FSPICK_CLOEXEC);
    if (context < 0)
        return errno;
    long r = syscall(SYS_fsconfig, context, FSCONFIG_CMD_RECONFIGURE, NULL, NULL, 0);
    int error = r < 0 ? errno : 0;
    (void)close(context);
    return error;
}

/* Replay one remote change as a system call on the mount, so that the kernel generates its inotify
 * event.
 * Return: 0 or a positive errno; ENOTCONN if the mount point no longer has this mount. */
static int replay(const struct inotify_thread *t, int root, const struct notice *n)
{
    struct stat st;
    int error = 0, directory = -1, to = -1;
    if (fstatat(root, t->secret, &st, AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT) == 0 ||
        errno != INOTIFY_THREAD_SECRET_ERRNO)
        return ENOTCONN;
    if (n->type == NOTICE_RECLAIM)
        return reclaim(root);
    if ((directory = open_directory(root, n->path)) < 0)
        error = -directory;
    if (error == 0 && n->to != NULL && (to = open_directory(root, n->to)) < 0)
        error = -to;
    if (error == 0 && change(directory, to, n) < 0)
        error = n->type == NOTICE_PROBE && errno == INOTIFY_THREAD_KEEP_ERRNO ? ENOENT : errno;
    if (to >= 0)
        (void)close(to);
    if (directory >= 0)
        (void)close(directory);
    return error;
}

static void forget_last(struct inotify_thread *t, struct notice *n)
{
    struct notice *last;
    HASH_FIND_STR(t->last_of_path, n->path, last);
    if (last == n)
        HASH_DEL(t->last_of_path, n);
}

/* Dequeue the next notice, blocking for one if `wait` is set.
 * Return: NULL if the thread must stop, or if none is queued and `wait` is false. */
static struct notice *take(struct inotify_thread *t, bool wait)
{
    (void)pthread_mutex_lock(&t->mutex);
    while (wait && !t->stop && t->reclaim == NULL && TAILQ_EMPTY(&t->queue) &&
           TAILQ_EMPTY(&t->probes))
        (void)pthread_cond_wait(&t->more, &t->mutex);
    struct notice *n = t->stop ? NULL : TAILQ_FIRST(&t->queue);
    if (!t->stop && t->reclaim != NULL) {
        n = t->reclaim;
        t->reclaim = NULL;
    } else if (n != NULL) {
        TAILQ_REMOVE(&t->queue, n, link);
        t->n_queued--;
        forget_last(t, n);
    } else if (!t->stop && !TAILQ_EMPTY(&t->probes)) {
        n = TAILQ_FIRST(&t->probes);
        TAILQ_REMOVE(&t->probes, n, link);
        t->n_probes--;
    }
    t->current = n;
    (void)pthread_mutex_unlock(&t->mutex);
    return n;
}

static void finish(struct inotify_thread *t, struct notice *n, int wake_fd)
{
    (void)pthread_mutex_lock(&t->mutex);
    t->current = NULL;
    if (n != NULL)
        TAILQ_INSERT_TAIL(&t->finished, n, link);
    else
        t->ended = true;
    (void)pthread_mutex_unlock(&t->mutex);
    uint64_t one = 1;
    while (write(wake_fd, &one, sizeof one) < 0 && errno == EINTR) {
    }
}

/* Close the thread's descriptors from `first` on.  Return: 0 or a positive errno. */
static int close_from(int first)
{
    if (syscall(SYS_close_range, (unsigned)first, ~0u, 0u) == 0)
        return 0;
    /* A seccomp filter that predates openat2(2) also rejects close_range(2).  Closing `first`
     * leaves room for the listing even if the descriptor table is full. */
    (void)close(first);
    DIR *listing = opendir("/proc/thread-self/fd");
    if (listing == NULL)
        return errno;
    const struct dirent *entry;
    for (errno = 0; (entry = readdir(listing)) != NULL; errno = 0) {
        long fd = strtol(entry->d_name, NULL, 10);
        if (fd >= first && fd != dirfd(listing))
            (void)close((int)fd);
    }
    int error = errno;
    (void)closedir(listing);
    return error;
}

/* Give the thread a private descriptor table that keeps only the standard streams and the eventfd
 * (*ret_wake_fd, always set). The thread must not block before this call.
 *
 * Return: 0, or a positive errno, in which case no notice may be replayed. */
static int unshare_descriptors(const struct inotify_thread *t, int *ret_wake_fd)
{
    *ret_wake_fd = t->wake_fd;
    if (unshare(CLONE_FILES) < 0)
        return errno;
    if (t->wake_fd != THREAD_WAKE_FD && dup3(t->wake_fd, THREAD_WAKE_FD, O_CLOEXEC) < 0)
        return errno;
    *ret_wake_fd = THREAD_WAKE_FD;
    return close_from(THREAD_WAKE_FD + 1);
}

/* True while the thread may be inside a system call on the mount. A core dump waits for all
 * threads, and this thread would wait for the crashed daemon, so on_fault() disables the dump. */
static _Atomic bool in_mount;

static void on_fault(int number)
{
    if (in_mount)
        (void)prctl(PR_SET_DUMPABLE, 0);
    (void)raise(number); /* SA_RESETHAND has restored the default action. */
}

static void install_fault_handlers(void)
{
    static const int numbers[] = {SIGSEGV, SIGBUS, SIGABRT, SIGFPE,
                                  SIGILL,  SIGSYS, SIGTRAP, SIGQUIT};
    const struct sigaction action = {.sa_handler = on_fault, .sa_flags = SA_RESETHAND | SA_NODEFER};
    struct sigaction before;
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        if (sigaction(numbers[i], NULL, &before) == 0 && before.sa_handler == SIG_DFL)
            /* Only default actions are replaced, so a sanitizer's handler stays. */
            (void)sigaction(numbers[i], &action, NULL);
}

static void sleep_us(uint64_t us)
{
    struct timespec pause = {.tv_nsec = (long)us * 1000};
    (void)nanosleep(&pause, NULL);
}

/* Return the next notice, or NULL if the thread must stop. Closes `root` before blocking,
 * because an open bind mount keeps the file system, and so the daemon, alive after an unmount. */
static struct notice *next_notice(struct inotify_thread *t, struct mount_root *root)
{
    struct notice *n = take(t, false);
    if (n != NULL)
        return n;
    mount_root_close(root);
    return take(t, true);
}

static void *run(void *arg)
{
    struct inotify_thread *t = arg;
    struct mount_root root = {.fd = -1};
    struct notice *n;
    int wake_fd, setup_error = unshare_descriptors(t, &wake_fd);
    t->thread_id = (pid_t)syscall(SYS_gettid);
    for (unsigned i = 1; (n = next_notice(t, &root)) != NULL; i++) {
        bool probe = n->type == NOTICE_PROBE;
        in_mount = true;
        n->error = setup_error == 0 && root.fd < 0 ? mount_root_open(&root, t->dir) : setup_error;
        if (n->error == 0)
            n->error = replay(t, root.fd, n);
        /* Closing a bind mount waits for an RCU grace period, so a burst of changes shares one bind
         * mount. */
        if (!root.is_clone || n->error == ENOTCONN || i % INOTIFY_THREAD_BURST == 0)
            mount_root_close(&root);
        in_mount = false;
        finish(t, n, wake_fd);
        if (probe)
            sleep_us(INOTIFY_THREAD_PROBE_US);
        else if (i % INOTIFY_THREAD_BURST == 0)
            sleep_us(INOTIFY_THREAD_PAUSE_MS * 1000);
    }
    t->thread_id = 0;
    finish(t, NULL, wake_fd);
    return NULL;
}

/* ---- Event loop side ---- */

static void free_list(struct notice_list *list)
{
    struct notice *n;
    while ((n = TAILQ_FIRST(list)) != NULL) {
        TAILQ_REMOVE(list, n, link);
        notice_free(n);
    }
}

void inotify_thread_free(struct inotify_thread *n)
{
    if (n == NULL)
        return;
    HASH_CLEAR(hh, n->last_of_path);
    if (n->reclaim != NULL)
        notice_free(n->reclaim);
    free_list(&n->queue);
    free_list(&n->probes);
    free_list(&n->finished);
    (void)pthread_mutex_destroy(&n->mutex);
    (void)pthread_cond_destroy(&n->more);
    if (n->wake_fd >= 0)
        (void)close(n->wake_fd);
    free(n);
}

static void warn_once(struct inotify_thread *t, int error)
{
    if (t->warned)
        return;
    t->warned = true;
    LOG_WARN("cannot deliver inotify events for expired locks and remote changes; check the "
             "daemon's seccomp filter, permissions and resource limits",
             "mount=%s error=%s", log_quote(bytes_str(t->dir)),
             log_quote(bytes_str(strerror(error))));
}

static void warn_of_reclaim_once(struct inotify_thread *t, int error)
{
    if (t->warned_of_reclaim)
        return;
    t->warned_of_reclaim = true;
    LOG_WARN("cannot evict unused names from the kernel's cache, so the daemon's memory can grow; "
             "mount as root, and allow fspick(2) and fsconfig(2) in the daemon's seccomp filter",
             "mount=%s error=%s", log_quote(bytes_str(t->dir)),
             log_quote(bytes_str(strerror(error))));
}

/* Return true if a replay failed because of a restriction on the daemon.  Other errors are
 * expected: the mount is read-only, or a later change or an unmount made the notice obsolete. */
static bool is_restriction(int error)
{
    return error == ENOSYS || error == EPERM || error == EACCES || error == EMFILE ||
           error == ENFILE || error == ENOMEM;
}

static void on_wake(uv_poll_t *poll, int status, int events)
{
    struct inotify_thread *t = poll->data;
    struct notice_list list;
    struct notice *n;
    uint64_t n_wakes;
    (void)status; /* An eventfd has no errors. */
    (void)events;
    (void)!read(t->wake_fd, &n_wakes, sizeof n_wakes); /* Non-blocking; resets the counter. */
    TAILQ_INIT(&list);
    (void)pthread_mutex_lock(&t->mutex);
    TAILQ_CONCAT(&list, &t->finished, link);
    bool ended = t->ended;
    (void)pthread_mutex_unlock(&t->mutex);
    while ((n = TAILQ_FIRST(&list)) != NULL) {
        TAILQ_REMOVE(&list, n, link);
        t->stats.done++;
        LOG_DEBUG("replayed a change for inotify", "path=%s type=%d error=%d",
                  log_quote(bytes_str(n->path)), (int)n->type, n->error);
        if (is_restriction(n->error) && !t->closed && n->type == NOTICE_RECLAIM)
            warn_of_reclaim_once(t, n->error);
        else if (is_restriction(n->error) && !t->closed)
            warn_once(t, n->error);
        if (t->on_done != NULL && !t->closed)
            t->on_done(t->arg, n);
        notice_free(n);
    }
    if (!ended)
        return;
    (void)pthread_join(t->thread, NULL);
    uv_close((uv_handle_t *)&t->wake, NULL);
}

struct inotify_thread *inotify_thread_new(uv_loop_t *loop,
                                          const char *dir,
                                          void (*on_notice_done)(void *arg, const struct notice *n),
                                          void *arg)
{
    struct inotify_thread *t = xcalloc(1, sizeof *t);
    t->loop = loop;
    t->dir = dir;
    t->on_done = on_notice_done;
    t->arg = arg;
    t->wake_fd = -1;
    TAILQ_INIT(&t->queue);
    TAILQ_INIT(&t->probes);
    TAILQ_INIT(&t->finished);
    (void)pthread_mutex_init(&t->mutex, NULL); /* These calls cannot fail on Linux. */
    (void)pthread_cond_init(&t->more, NULL);
    (void)snprintf(t->secret, sizeof t->secret, "%016" PRIx64 "%016" PRIx64, random_system(),
                   random_system());
    return t;
}

static bool start(struct inotify_thread *t)
{
    sigset_t all, before;
    if (t->started)
        return true;
    t->closed = true; /* A failed start is not retried. */
    t->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    int r = t->wake_fd < 0 ? -errno : uv_poll_init(t->loop, &t->wake, t->wake_fd);
    if (r < 0) {
        warn_once(t, -r);
        return false;
    }
    t->wake.data = t;
    r = uv_poll_start(&t->wake, UV_READABLE, on_wake);
    if (r < 0) {
        warn_once(t, -r);
        uv_close((uv_handle_t *)&t->wake, NULL);
        return false;
    }
    install_fault_handlers();
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_BLOCK, &all, &before); /* The event loop handles all signals. */
    r = pthread_create(&t->thread, NULL, run, t);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (r == 0) {
        t->started = true;
        t->closed = false;
        return true;
    }
    warn_once(t, r);
    uv_close((uv_handle_t *)&t->wake, NULL);
    return false;
}

/* Under load, cancel a deletion against the queued creation of the same file. Return: true if the
 * creation was removed. */
static bool coalesce(struct inotify_thread *t, struct notice *n)
{
    struct notice *last;
    if (t->n_queued < INOTIFY_THREAD_COALESCE || n->type != NOTICE_DELETED)
        return false;
    HASH_FIND_STR(t->last_of_path, n->path, last);
    if (last == NULL || last->type != NOTICE_CREATED || last->number != n->number)
        return false;
    HASH_DEL(t->last_of_path, last);
    TAILQ_REMOVE(&t->queue, last, link);
    t->n_queued--;
    notice_free(last);
    return true;
}

/* Queue a change for the inotify thread to replay. Takes ownership of `n`. */
static void add(struct inotify_thread *t, struct notice *n)
{
    struct notice *last;
    if (t->closed || !start(t)) {
        notice_free(n);
        return;
    }
    (void)pthread_mutex_lock(&t->mutex);
    bool over = coalesce(t, n);
    bool full = !over && t->n_queued >= INOTIFY_THREAD_QUEUE_MAX;
    if (!over && !full) {
        TAILQ_INSERT_TAIL(&t->queue, n, link);
        t->n_queued++;
        HASH_FIND_STR(t->last_of_path, n->path, last);
        if (last != NULL)
            HASH_DEL(t->last_of_path, last);
        HASH_ADD_KEYPTR(hh, t->last_of_path, n->path, strlen(n->path), n);
        (void)pthread_cond_signal(&t->more);
    }
    (void)pthread_mutex_unlock(&t->mutex);
    t->stats.coalesced += over ? 2 : 0;
    if (full && t->stats.dropped++ % 1024 == 0)
        LOG_WARN("inotify events dropped: the replay queue is full", "n=%" PRIu64,
                 t->stats.dropped);
    if (over || full)
        notice_free(n);
}

static struct notice *
notice_new(enum notice_type type, const char *path, const char *to, uint64_t number, mode_t mode)
{
    struct notice *n = xcalloc(1, sizeof *n);
    n->type = type;
    n->path = xstrdup(path);
    n->to = to != NULL ? xstrdup(to) : NULL;
    n->number = number;
    n->mode = mode;
    return n;
}

void inotify_thread_created(
    struct inotify_thread *n, const char *path, uint64_t number, mode_t mode, uint32_t uid)
{
    struct notice *notice = notice_new(NOTICE_CREATED, path, NULL, number, mode);
    notice->uid = uid;
    add(n, notice);
}

void inotify_thread_deleted(struct inotify_thread *n,
                            const char *path,
                            uint64_t number,
                            mode_t mode)
{
    add(n, notice_new(NOTICE_DELETED, path, NULL, number, mode));
}

void inotify_thread_renamed(
    struct inotify_thread *n, const char *path, const char *to, uint64_t number, mode_t mode)
{
    add(n, notice_new(NOTICE_RENAMED, path, to, number, mode));
}

bool inotify_thread_probe(struct inotify_thread *n, const char *path, uint64_t number)
{
    if (n->closed || !start(n))
        return true; /* Probing is impossible, so a retry would not help. */
    struct notice *notice = notice_new(NOTICE_PROBE, path, NULL, number, 0);
    (void)pthread_mutex_lock(&n->mutex);
    bool room = n->n_probes < INOTIFY_THREAD_PROBES_MAX;
    if (room) {
        TAILQ_INSERT_TAIL(&n->probes, notice, link);
        n->n_probes++;
        (void)pthread_cond_signal(&n->more);
    }
    (void)pthread_mutex_unlock(&n->mutex);
    if (!room)
        notice_free(notice);
    return room;
}

void inotify_thread_reclaim(struct inotify_thread *n)
{
    if (n->closed || !start(n))
        return;
    (void)pthread_mutex_lock(&n->mutex);
    if (n->reclaim == NULL)
        n->reclaim = notice_new(NOTICE_RECLAIM, "", NULL, 0, 0);
    (void)pthread_cond_signal(&n->more);
    (void)pthread_mutex_unlock(&n->mutex);
}

bool inotify_thread_is_caller(const struct inotify_thread *n, pid_t thread_id)
{
    return n != NULL && thread_id != 0 && n->thread_id == thread_id;
}

const struct notice *inotify_thread_current(struct inotify_thread *n)
{
    (void)pthread_mutex_lock(&n->mutex);
    const struct notice *current = n->current;
    (void)pthread_mutex_unlock(&n->mutex);
    return current;
}

const char *inotify_thread_secret(const struct inotify_thread *n)
{
    return n->secret;
}

struct inotify_thread_stats inotify_thread_stats(struct inotify_thread *n)
{
    return n->stats;
}

void inotify_thread_close(struct inotify_thread *n)
{
    n->closed = true;
    if (!n->started)
        return;
    (void)pthread_mutex_lock(&n->mutex);
    n->stop = true;
    (void)pthread_cond_signal(&n->more);
    (void)pthread_mutex_unlock(&n->mutex);
}
