#include "fs/program/daemon/fuse_session.h"

#include "fs/calls/ops/ops.h"
#include "fs/calls/ops/rate_limit.h"
#include "fs/calls/ops/try_flock.h"
#include "fs/calls/wait/wait.h"
#include "fs/host/sys/blocked_threads.h"
#include "fs/host/sys/crash_context.h"
#include "fs/host/sys/host.h"
#include "fs/host/sys/locked_proc.h"
#include "fs/host/sys/mount_point.h"
#include "fs/locks/fence/fence.h"
#include "fs/locks/fence/lost_walk.h"
#include "fs/locks/flock/request.h"
#include "fs/program/daemon/heartbeat.h"
#include "fs/program/recovery/inflight.h"
#include "fs/program/recovery/restore.h"
#include "fs/report/cache/own_lookup.h"
#include "fs/report/loss/loss_queue.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/fuse/user_calls.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/log.h"
#include "raftstore/base/log_out.h"
#include "raftstore/base/proc.h"
#include "raftstore/base/sanitized.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fuse.h>
#include <poll.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/uio.h>
#include <unistd.h>

#define READING_NS   (4 * NS_PER_MS) /* Time for requests before yielding to the event loop. */
#define MESSAGES_MAX 64u             /* Requests to read before yielding to the event loop. */
#define TAKEN_MAX    4096u           /* Requests to read when a caller drains the kernel's queue. */

/* An isolated request runs alone until its reply, which takes a round trip or more.  A wait for a
 * lock may never get one, and so has less time. */
#define TRIAL_TICK_MS    10u
#define TRIAL_TICKS      100u
#define TRIAL_TICKS_WAIT 10u

/* The last message from libfuse or fusermount3, for the error message of a failed mount. */
static char last_message[256];

static void on_fuse_log(enum fuse_log_level level, const char *format, va_list args)
{
    struct buf text = BUF_INIT;
    buf_vprintf(&text, format, args);
    while (text.size > 0 && text.data[text.size - 1] == '\n')
        text.size--;
    size_t n = text.size < sizeof last_message - 1 ? text.size : sizeof last_message - 1;
    if (n > 0)
        memcpy(last_message, text.data, n);
    last_message[n] = '\0';
    enum log_level ours = level <= FUSE_LOG_ERR       ? LOG_LEVEL_ERROR
                          : level <= FUSE_LOG_WARNING ? LOG_LEVEL_WARN
                                                      : LOG_LEVEL_DEBUG;
    log_line(ours, "libfuse", "text=%s", log_quote(buf_bytes(&text)));
    buf_deinit(&text);
}

static uint64_t now(void)
{
    return clock_mono_ns(clock_system());
}

/* Adjust libfuse's reply to FUSE_INIT. */
static void adjust_init_reply(struct fuse_channel *c, const struct iovec *message)
{
    struct fuse_out_header *head = message->iov_base;
    if (head->unique != c->init_unique)
        return;
    c->init_unique = 0;
    if (head->error != 0 ||
        message->iov_len < sizeof *head + offsetof(struct fuse_init_out, map_alignment))
        return;
    struct fuse_init_out *init = (struct fuse_init_out *)(head + 1);
    /* Without this flag, the kernel serializes the lookups in each directory, so timeouts accumulate
     * and a queued process cannot be killed.  Some versions of libfuse fail to send it. */
    init->flags |= FUSE_PARALLEL_DIROPS;
    /* Each writev(2) segment uses up to two pages, and a command may have 128 segments.  libfuse
     * divides max_write by the page size, which gives only 16 pages on a kernel with 64 KiB pages. */
    init->max_pages = 256;
}

/* A reply may grant a lease, which the supervisor and an unmount must know of first. */
static void before_replies(struct fuse_channel *c)
{
    if (c->fs->fuse.outbox.n_replies == 0)
        return;
    if (c->heartbeat != NULL)
        heartbeat_check_leases(c->heartbeat);
    busy_mount_update(&c->busy);
}

/* Forward the replies that libfuse has written to its pipe.  One request causes at most two. */
static void forward_libfuse_replies(struct fuse_channel *c)
{
    uint64_t buffer[PIPE_BUF / sizeof(uint64_t)]; /* FUSE messages are aligned to 8 bytes. */
    ssize_t n = read(c->reply_fd, buffer, sizeof buffer);
    if (n < 0 || c->greeting)
        return; /* The pipe is empty, or the kernel already has the reply to FUSE_INIT. */
    for (uint8_t *at = (uint8_t *)buffer, *end = at + n; at < end;) {
        const struct fuse_out_header *head = (const struct fuse_out_header *)at;
        assert(head->len >= sizeof *head && head->len <= (size_t)(end - at));
        struct iovec message = {at, head->len};
        adjust_init_reply(c, &message);
        (void)fs_reply_encoded(c->fs, &message, 1);
        at += head->len;
    }
}

/* Return true for the requests that take or release a lock, whose callers are often new processes.
 * Each caller waits for the reply, and is not in the part of exec(2) that locks its files in /proc. */
static bool is_lock_request(uint32_t opcode)
{
    switch (opcode) {
    case FUSE_CREATE:
    case FUSE_LINK:
    case FUSE_LOOKUP:
    case FUSE_MKDIR:
    case FUSE_OPEN:
    case FUSE_RMDIR:
    case FUSE_SETLK:
    case FUSE_SETLKW:
    case FUSE_SYMLINK:
    case FUSE_UNLINK:
        return true;
    default:
        return false;
    }
}

/* Return true for the requests whose handlers inspect the caller several times. */
static bool inspects_caller(uint32_t opcode)
{
    return opcode == FUSE_OPEN || opcode == FUSE_CREATE || opcode == FUSE_SETLK ||
           opcode == FUSE_SETLKW;
}

static void dispatch(struct fuse_channel *c, struct bytes message)
{
    struct fuse_buf buf = {.mem = (void *)(uintptr_t)message.data, .size = message.size};
    const struct fuse_in_header *head = message.data;
    /* libfuse keeps the interrupt of a finished request until the next request, and leaks it if
     * none follows. */
    if (head->opcode == FUSE_INTERRUPT &&
        outbox_find(&c->fs->fuse.outbox, ((const struct fuse_interrupt_in *)(head + 1))->unique) !=
            NULL)
        return;
    c->fs->fuse.current.unique = head->unique;
    c->fs->fuse.current.unclaimed = head->unique;
    if (head->opcode == FUSE_POLL)
        c->fs->fuse.current.poll_number = ((const struct fuse_poll_in *)(head + 1))->kh;
    fence_note_request(c->fs, (pid_t)head->pid, head->uid);
    lost_walk_on_request(c->fs, head);
    /* The caller is blocked until the reply, so its umask, groups and process need one read. */
    proc_set_caller(inspects_caller(head->opcode) ? head->pid : 0);
    locked_proc_set_waiting(is_lock_request(head->opcode) ? head->pid : 0);
    fuse_session_process_buf(c->session, &buf);
    locked_proc_set_waiting(0);
    proc_set_caller(0);
    /* libfuse itself replies to FUSE_INIT, to operations without a handler, and to interrupts. */
    bool is_unhandled =
        c->fs->fuse.current.unclaimed != 0 && (c->greeting || inflight_waits(c->inflight));
    c->fs->fuse.current.unclaimed = 0;
    if (head->opcode == FUSE_INTERRUPT)
        c->n_interrupts++;
    if (is_unhandled || c->n_interrupts > 0)
        forward_libfuse_replies(c);
    if (head->opcode != FUSE_INTERRUPT && c->n_interrupts > 0)
        c->n_interrupts--;
}

static void check_state(const struct fuse_channel *c)
{
    if (SANITIZED_ADDRESS || SANITIZED_THREAD)
        flock_check_requests(c->fs);
}

static struct active_request enter(const struct fuse_in_header *head)
{
    return crash_context_enter(REQUEST_FUSE, head->uid, fuse_stats_name(head->opcode));
}

static void process(struct fuse_channel *c, struct bytes message)
{
    const struct fuse_in_header *head = message.data; /* The kernel sends whole messages. */
    uint64_t unique = head->unique;
    bool is_init = head->opcode == FUSE_INIT;
    loss_queue_drain(c->fs); /* The request may close a descriptor that identifies a lost job. */
    struct active_request outer = enter(head);
    if (is_init) {
        c->init_unique = head->unique;
        mount_state_set_init(c->fs, message);
    }
    if (head->opcode != FUSE_GETATTR)
        own_lookup_forget(c->fs, head->pid,
                          head->opcode == FUSE_LOOKUP || head->opcode == FUSE_READLINK);
    fuse_stats_begin(c->stats, head->opcode, unique, now());
    user_calls_on_request(c->fs, message);
    dispatch(c, message);
    fuse_stats_end(c->stats);
    before_replies(c);
    inflight_done(c->inflight);
    crash_context_leave(outer);
    check_state(c);
    if (is_init)
        c->owner.on_usable(c->owner.arg);
}

static int read_request(struct fuse_channel *c, struct bytes *ret_message)
{
    int r = inflight_read(c->inflight, ret_message);
    c->position += r == 0 ? 1 : TAKEN_MAX;
    return r;
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct fuse_channel *c = poll->data;
    struct bytes message;
    (void)events;
    c->fs->driver.on_wake(c->fs->driver.arg);
    if (status == 0 &&
        c->fs->flock->pending_probes != NULL) { /* An error makes the read below fail. */
        holder_probe_resume(c->fs);
        return; /* Reading the last request here would leave a probe without a further turn. */
    }
    bool is_busy = c->n_turns - c->read_turn <= 1;
    c->read_turn = c->n_turns;
    uint64_t until_ns = now() + READING_NS;
    for (unsigned i = 0; i < MESSAGES_MAX && (i == 0 || now() < until_ns); i++) {
        int r = read_request(c, &message);
        if (r == -EAGAIN)
            return;
        if (r == 0)
            process(c, message);
        if (r == 0 && !fuse_session_exited(c->session)) {
            /* Under low load, stop reading: another read would probably find nothing, and would
             * delay sending this request's command to the cluster. */
            if (!is_busy && inflight_waits(c->inflight))
                return;
            continue;
        }
        if (r < 0 && r != -ENODEV)
            LOG_ERROR("reading /dev/fuse failed", "error=%d", -r);
        (void)uv_poll_stop(poll); /* Never fails. */
        busy_mount_on_abort(&c->busy);
        c->owner.on_gone(c->owner.arg);
        return;
    }
}

static bool take_requests(void *arg, uint64_t *goal)
{
    struct fuse_channel *c = arg;
    struct bytes message;
    uint64_t from_ns = now() - c->taking_ns;
    if (*goal == 0)
        *goal = c->position + TAKEN_MAX;
    while (c->position < *goal && !fuse_session_exited(c->session)) {
        if (c->taking_ns >= READING_NS)
            return !blocked_threads_has_unread(c->fd);
        /* on_readable() encounters and handles any read error later. */
        if (read_request(c, &message) == 0)
            process(c, message);
        c->taking_ns = now() - from_ns;
    }
    return true;
}

void fuse_channel_settle(struct fuse_channel *c)
{
    if (c->inflight == NULL)
        return;
    before_replies(c);
    inflight_settle(c->inflight);
}

static void before_wait(uv_prepare_t *handle)
{
    struct fuse_channel *c = handle->data;
    c->n_turns++;
    c->taking_ns = 0;
    check_state(c);
    busy_mount_update(&c->busy);
    kernel_cache_flush(&c->fs->sizes);
    kernel_cache_flush(&c->fs->dropped_entries);
    fuse_channel_settle(c);
}

/* Append a value in libfuse's option syntax, which escapes commas and backslashes. */
static void add_escaped(struct buf *out, const char *value)
{
    for (; *value != '\0'; value++) {
        if (*value == ',' || *value == '\\')
            buf_add(out, "\\", 1);
        buf_add(out, value, 1);
    }
}

static char *mount_options(const struct options *o)
{
    struct buf text = BUF_INIT;
    buf_printf(&text, "default_permissions,subtype=holdfast,fsname=");
    add_escaped(&text, o->source);
    if (o->allow_other)
        buf_printf(&text, ",allow_other");
    if (o->fuse.size > 0) {
        buf_add(&text, ",", 1);
        buf_add(&text, o->fuse.data, o->fuse.size);
    }
    buf_add(&text, "", 1);
    return (char *)text.data;
}

static int fail(const char *what, char **ret_message)
{
    struct buf text = BUF_INIT;
    buf_printf(&text, "%s%s%s", what, last_message[0] != '\0' ? ": " : "", last_message);
    buf_add(&text, "", 1);
    *ret_message = (char *)text.data;
    return -EIO;
}

static int watch_device(struct fuse_channel *c)
{
    int flags = fcntl(c->fd, F_GETFL);
    if (flags < 0 || fcntl(c->fd, F_SETFL, flags | O_NONBLOCK) < 0 ||
        fcntl(c->fd, F_SETFD, FD_CLOEXEC) < 0)
        return -errno;
    int r = uv_poll_init(c->loop, &c->poll, c->fd);
    if (r < 0)
        return r;
    c->poll.data = c->before_wait.data = c->trial.data = c;
    (void)uv_prepare_init(c->loop, &c->before_wait); /* These calls never fail. */
    (void)uv_prepare_start(&c->before_wait, before_wait);
    (void)uv_timer_init(c->loop, &c->trial);
    busy_mount_init(&c->busy, c->fs);
    return 0;
}

/* Start reading new requests from the kernel. */
static int start_reading(struct fuse_channel *c)
{
    c->fs->driver.take_requests = take_requests;
    c->fs->driver.take_arg = c;
    return uv_poll_start(&c->poll, UV_READABLE, on_readable);
}

/* Create a libfuse session with the mount's options.  Return: NULL if libfuse rejects them. */
static struct fuse_session *
new_session(const struct options *o, const struct fuse_lowlevel_ops *operations, struct fs *fs)
{
    fuse_set_log_func(on_fuse_log);
    char *options = mount_options(o);
    char *argv[] = {"mount.holdfast", "-o", options, NULL};
    struct fuse_args args = FUSE_ARGS_INIT(3, argv);
    struct fuse_session *session = fuse_session_new(&args, operations, sizeof *operations, fs);
    fuse_opt_free_args(&args);
    free(options);
    return session;
}

/* Make a session write its replies to a new pipe.  libfuse accepts "/dev/fd/N" in place of a mount
 * point, and then uses and owns that descriptor.
 *
 * Return: the read end of the pipe, or a negative errno. */
static int connect_pipe(struct fuse_session *session)
{
    char name[32];
    int fds[2];
    if (pipe2(fds, O_CLOEXEC | O_NONBLOCK) < 0)
        return -errno;
    (void)snprintf(name, sizeof name, "/dev/fd/%d", fds[1]);
    if (fuse_session_mount(session, name) == 0)
        return fds[0];
    (void)close(fds[0]);
    (void)close(fds[1]);
    return -EIO;
}

int fuse_channel_check(const struct options *options, char **ret_message)
{
    static const struct fuse_lowlevel_ops no_operations;
    struct {
        struct fuse_in_header head;
        struct fuse_init_in body;
    } request = {{.len = sizeof request, .opcode = FUSE_INIT, .unique = 1},
                 {.major = FUSE_KERNEL_VERSION, .minor = FUSE_KERNEL_MINOR_VERSION}};
    struct fuse_out_header reply = {0};
    struct fuse_session *session = new_session(options, &no_operations, NULL);
    if (session == NULL)
        return fail("libfuse rejected the mount options", ret_message);
    int fd = connect_pipe(session);
    if (fd >= 0) {
        fuse_session_process_buf(session,
                                 &(struct fuse_buf){.mem = &request, .size = sizeof request});
        if (read(fd, &reply, sizeof reply) != sizeof reply)
            reply.unique = 0;
        (void)close(fd);
    }
    fuse_session_destroy(session);
    if (reply.unique != request.head.unique || reply.error != 0)
        return fail("the installed libfuse cannot serve a mount", ret_message);
    return 0;
}

/* Create the session that decodes requests.  Return: 0, or a negative errno. */
static int open_session(struct fuse_channel *c, struct fs *fs, struct channel_owner owner)
{
    *c = (struct fuse_channel){
        .fs = fs, .loop = fs->loop, .stats = &fs->fuse.stats, .fd = -1, .owner = owner};
    struct fuse_lowlevel_ops operations;
    control_operations(&operations);
    user_rate_install(fs, &operations);
    try_flock_install(fs, &operations);
    wait_install(fs, &operations);
    c->session = new_session(fs->options, &operations, fs);
    fs->fuse.session = c->session;
    fs->fuse.has_device = true;
    fs->fuse.fd = -1;
    c->reply_fd = c->session != NULL ? connect_pipe(c->session) : -EINVAL;
    return c->reply_fd < 0 ? c->reply_fd : 0;
}

static int begin(struct fuse_channel *c, int fd)
{
    c->fd = c->fs->fuse.fd = fd;
    c->inflight = inflight_new(c->fs, fd);
    int r = watch_device(c);
    c->mounted = r == 0;
    if (r >= 0)
        r = kernel_cache_open(&c->fs->dropped_entries, c->loop, fd);
    return r < 0 ? r : kernel_cache_open(&c->fs->sizes, c->loop, fd);
}

/* Captures the standard error of a child process that a library starts.  fusermount3 reports only
 * there why it refuses to mount. */
struct stderr_capture {
    int stderr_fd; /* The original standard error; -1 if nothing is being captured. */
    int pipe_fd;   /* Read end of the pipe that replaces standard error. */
};

/* Redirect standard error to a pipe.  The child process must exit before stderr_capture_end(). */
static void stderr_capture_begin(struct stderr_capture *o)
{
    int fds[2];
    *o = (struct stderr_capture){.stderr_fd = -1, .pipe_fd = -1};
    if (pipe2(fds, O_CLOEXEC | O_NONBLOCK) < 0) /* Output beyond the pipe's capacity is lost. */
        return;
    o->stderr_fd = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (o->stderr_fd >= 0 && dup2(fds[1], STDERR_FILENO) >= 0) {
        o->pipe_fd = fds[0];
    } else {
        if (o->stderr_fd >= 0)
            (void)close(o->stderr_fd);
        o->stderr_fd = -1;
        (void)close(fds[0]);
    }
    (void)close(fds[1]);
}

/* Restore standard error and write the captured text to it.
 *
 * @ret_last: receives the last captured line that is not one of the daemon's own log lines;
 * unchanged if there is none. */
static void stderr_capture_end(struct stderr_capture *o, char *ret_last, size_t size)
{
    char text[8192];
    if (o->stderr_fd < 0)
        return;
    (void)dup2(o->stderr_fd, STDERR_FILENO); /* Cannot fail: both descriptors are open. */
    (void)close(o->stderr_fd);
    ssize_t n = read(o->pipe_fd, text, sizeof text - 1);
    (void)close(o->pipe_fd);
    if (n <= 0)
        return;
    text[n] = '\0';
    (void)log_out(bytes_of(text, (size_t)n)); /* Forward the captured text to the log. */
    char *rest = text, *line;
    while ((line = strsep(&rest, "\n")) != NULL)
        if (line[0] != '\0' && strncmp(line, "ts=", 3) != 0)
            (void)snprintf(ret_last, size, "%s", line);
}

/* Root mounts directly, because libfuse would run /bin/mount and /bin/umount, which some systems
 * lack.  Without the privilege, libfuse mounts through fusermount3 or reports why it cannot.
 *
 * Return: the descriptor of /dev/fuse, or -EIO. */
static int mount_device(struct fuse_channel *c, const char *dir, char **ret_message)
{
    static const struct fuse_lowlevel_ops no_operations;
    int fd = geteuid() == 0 ? mount_point_mount(dir, c->fs->options) : -EPERM;
    if (fd >= 0)
        return fd;
    c->mounter = new_session(c->fs->options, &no_operations, NULL);
    if (c->mounter == NULL)
        return fail("libfuse rejected the mount options", ret_message);
    struct stderr_capture stderr_capture;
    stderr_capture_begin(&stderr_capture);
    int mounted = fuse_session_mount(c->mounter, dir);
    stderr_capture_end(&stderr_capture, last_message, sizeof last_message);
    if (mounted == 0)
        return fuse_session_fd(c->mounter);
    if (access("/dev/fuse", F_OK) == 0 || errno != ENOENT)
        return fail("mount failed", ret_message);
    *ret_message = xstrdup("mount failed: /dev/fuse is missing; run 'modprobe fuse', or in a "
                           "container add --device /dev/fuse --cap-add SYS_ADMIN or use the "
                           "HTTP gateway");
    return -EIO;
}

static void unmount_device(struct fuse_channel *c, const char *dir)
{
    if (c->mounter == NULL)
        fuse_channel_unmount(c->fd, dir);
    else
        fuse_session_unmount(c->mounter);
}

int fuse_channel_open(struct fuse_channel *c,
                      struct fs *fs,
                      const char *dir,
                      struct channel_owner owner,
                      char **ret_message)
{
    if (open_session(c, fs, owner) < 0)
        return fail("cannot create the libfuse session", ret_message);
    int fd = mount_device(c, dir, ret_message);
    if (fd < 0)
        return fd;
    if (begin(c, fd) == 0 && start_reading(c) == 0)
        return 0;
    if (c->mounted)
        fuse_channel_close(c);
    else
        unmount_device(c, dir);
    fs->fuse.fd = -1;
    return fail("cannot poll /dev/fuse", ret_message);
}

static void on_trial(uv_timer_t *timer);

void fuse_channel_replay(struct fuse_channel *c)
{
    struct bytes message;
    while (inflight_next(c->inflight, c->isolation, &message)) {
        struct fuse_in_header head = *(const struct fuse_in_header *)message.data;
        process(c, message);
        if (inflight_is_tried(c->inflight)) {
            (void)enter(&head); /* Until on_trial() ends the wait. */
            c->n_ticks = head.opcode == FUSE_SETLKW ? TRIAL_TICKS_WAIT : TRIAL_TICKS;
            (void)uv_timer_start(&c->trial, on_trial, TRIAL_TICK_MS, TRIAL_TICK_MS);
            return;
        }
    }
    fs_restored(c->fs);
    (void)start_reading(c); /* Fails only for a closed handle. */
}

static void on_trial(uv_timer_t *timer)
{
    struct fuse_channel *c = timer->data;
    if (inflight_is_tried(c->inflight) && --c->n_ticks > 0)
        return;
    (void)uv_timer_stop(timer);
    crash_context_leave((struct active_request){0});
    fuse_channel_replay(c);
}

int fuse_channel_adopt(struct fuse_channel *c,
                       struct fs *fs,
                       int fd,
                       enum replay_isolation isolation,
                       bool killed,
                       struct channel_owner owner)
{
    int r = open_session(c, fs, owner);
    c->isolation = isolation;
    if (r == 0)
        r = begin(c, fd);
    if (r == 0)
        r = inflight_restore(c->inflight, killed);
    if (r < 0)
        return r;
    c->greeting = true;
    dispatch(c, buf_bytes(&fs->mount_state.init));
    c->greeting = false;
    c->owner.on_usable(c->owner.arg);
    return 0;
}

void fuse_channel_unmount(int fd, const char *dir)
{
    struct pollfd p = {.fd = fd};
    bool gone = poll(&p, 1, 0) == 1 && (p.revents & POLLERR) != 0;
    (void)close(fd);
    if (!gone && host_unmount(dir) < 0)
        LOG_WARN("cannot unmount", "dir=%s", log_quote(bytes_str(dir)));
}

void fuse_channel_close(struct fuse_channel *c)
{
    if (!c->mounted)
        return;
    c->mounted = false;
    c->fs->driver.take_requests = NULL;
    kernel_cache_close(&c->fs->sizes);
    kernel_cache_close(&c->fs->dropped_entries);
    inflight_close(c->inflight);
    c->fs->fuse.fd = -1;
    fuse_session_exit(c->session); /* Stops the loops that read requests. */
    uv_close((uv_handle_t *)&c->poll, NULL);
    uv_close((uv_handle_t *)&c->before_wait, NULL);
    uv_close((uv_handle_t *)&c->trial, NULL);
    busy_mount_close(&c->busy);
    if (!c->keeps_mount)
        unmount_device(c, c->fs->dir);
}

void fuse_channel_deinit(struct fuse_channel *c)
{
    if (c->session != NULL)
        fuse_session_destroy(c->session);
    if (c->session != NULL && c->reply_fd >= 0)
        (void)close(c->reply_fd);
    if (c->mounter != NULL)
        fuse_session_destroy(c->mounter);
    inflight_free(c->inflight);
    c->session = c->mounter = NULL;
    c->inflight = NULL;
}
