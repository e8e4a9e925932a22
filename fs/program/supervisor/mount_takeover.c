#include "fs/program/supervisor/mount_takeover.h"

#include "fs/host/sys/host.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"
#include "raftstore/base/proc.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#define RESPONSE_TIMEOUT_MS 5000 /* Enough for the old supervisor to kill its daemon. */
#define TRIES               50
#define STATUS_BYTES        4096u
#define PAUSE_MS            100

static const char ask[] = "ask", give[] = "give", ready[] = "ready";

/* Send `word` and `n` descriptors in one packet.  Return: 0, or a negative errno. */
static int send_packet(int socket, const char *word, const int *fds, size_t n)
{
    char space[CMSG_SPACE(2 * sizeof(int))] = {0};
    struct iovec part = {(void *)(uintptr_t)word, strlen(word)};
    struct msghdr head = {.msg_iov = &part, .msg_iovlen = 1};
    if (n > 0) {
        head.msg_control = space;
        head.msg_controllen = CMSG_SPACE(n * sizeof *fds);
        struct cmsghdr *c = CMSG_FIRSTHDR(&head);
        c->cmsg_level = SOL_SOCKET;
        c->cmsg_type = SCM_RIGHTS;
        c->cmsg_len = CMSG_LEN(n * sizeof *fds);
        memcpy(CMSG_DATA(c), fds, n * sizeof *fds);
    }
    return sendmsg(socket, &head, MSG_NOSIGNAL | MSG_DONTWAIT) < 0 ? -errno : 0;
}

/* Receive one packet without blocking.
 * Return: true if it is `word` with `n` descriptors, which the caller then owns. */
static bool receive_packet(int socket, const char *word, int *ret_fds, size_t n)
{
    char text[16], space[CMSG_SPACE(2 * sizeof(int))] = {0};
    int fds[2];
    struct iovec part = {text, sizeof text};
    struct msghdr head = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = space, .msg_controllen = sizeof space};
    ssize_t size = recvmsg(socket, &head, MSG_CMSG_CLOEXEC | MSG_DONTWAIT);
    const struct cmsghdr *c = size > 0 ? CMSG_FIRSTHDR(&head) : NULL;
    size_t n_got = 0;
    if (c != NULL && c->cmsg_level == SOL_SOCKET && c->cmsg_type == SCM_RIGHTS) {
        n_got = (c->cmsg_len - CMSG_LEN(0)) / sizeof fds[0];
        assert(n_got <= sizeof fds / sizeof fds[0]); /* The kernel drops what exceeds `space`. */
        memcpy(fds, CMSG_DATA(c), n_got * sizeof fds[0]);
    }
    if (n_got == n && size == (ssize_t)strlen(word) && memcmp(text, word, strlen(word)) == 0) {
        if (n > 0)
            memcpy(ret_fds, fds, n * sizeof fds[0]);
        return true;
    }
    for (size_t i = 0; i < n_got; i++)
        (void)close(fds[i]);
    return false;
}

/* ---- The old program ---- */

int mount_takeover_offer(void)
{
    int fds[2], there = -1;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) == 0) {
        there = dup3(fds[1], MOUNT_TAKEOVER_FD, O_CLOEXEC);
        (void)close(fds[1]);
        if (there == MOUNT_TAKEOVER_FD)
            return fds[0];
        (void)close(fds[0]);
    }
    LOG_WARN("cannot accept takeover requests for this mount", "error=\"%s\"", strerror(errno));
    return -1;
}

void mount_takeover_offer_socket(int offer_fd, int socket_fd)
{
    /* If the socket cannot be offered, the new program creates one at the same path. */
    if (offer_fd >= 0 && dup3(socket_fd, MOUNT_TAKEOVER_SOCKET_FD, O_CLOEXEC) < 0)
        (void)close(MOUNT_TAKEOVER_SOCKET_FD);
}

void mount_takeover_forget(int offer_fd)
{
    if (offer_fd < 0)
        return;
    (void)close(offer_fd);
    (void)close(MOUNT_TAKEOVER_FD);
    (void)close(MOUNT_TAKEOVER_SOCKET_FD);
}

int mount_takeover_accept(int offer_fd)
{
    int fd;
    return receive_packet(offer_fd, ask, &fd, 1) ? fd : -1;
}

int mount_takeover_give(int requester_fd, int fuse_fd, int records_fd)
{
    const int fds[] = {fuse_fd, records_fd};
    return send_packet(requester_fd, give, fds, 2);
}

bool mount_takeover_is_done(int requester_fd)
{
    return receive_packet(requester_fd, ready, NULL, 0);
}

/* ---- The new program ---- */

/* Read the start of `.holdfast/status`.  Return: 0, or a negative errno. */
static int read_status(const char *dir, char text[STATUS_BYTES])
{
    char *path = xasprintf("%s/.holdfast/status", dir);
    int fd = open(path, O_RDONLY | O_CLOEXEC), error = errno;
    ssize_t n = fd >= 0 ? read(fd, text, STATUS_BYTES - 1) : -1;
    free(path);
    text[n > 0 ? n : 0] = '\0';
    if (fd < 0)
        return -error;
    (void)close(fd);
    return 0;
}

static uint64_t status_number(const char *text, const char *prefix)
{
    const char *line = strstr(text, prefix);
    return line != NULL ? strtoull(line + strlen(prefix), NULL, 10) : 0;
}

bool mount_takeover_session(const char *dir, uint64_t *ret_id)
{
    char text[STATUS_BYTES];
    if (!host_is_holdfast(dir) || read_status(dir, text) < 0)
        return false;
    bool is_live = status_number(text, "\nsession_remaining_ms=") > 0;
    *ret_id = is_live ? status_number(text, "\nsession=") : 0;
    return true;
}

/* Find the supervisor of a running mount from the pid in `.holdfast/status`.
 * Return: a pidfd, or a negative errno. */
static int find_supervisor(const char *dir)
{
    char text[STATUS_BYTES], comm[32];
    int r = read_status(dir, text);
    if (r < 0)
        return r;
    pid_t pid = (pid_t)status_number(text, "\npid=");
    if (pid <= 0)
        return -ESRCH;
    int pid_fd = (int)syscall(SYS_pidfd_open, pid, 0);
    ssize_t n = proc_read((uint32_t)pid, "comm", comm, sizeof comm);
    /* A pid from another PID namespace may refer to an unrelated process. */
    if (pid_fd >= 0 && (n <= 0 || strcmp(comm, "mount.holdfast\n") != 0)) {
        (void)close(pid_fd);
        return -ESRCH;
    }
    return pid_fd >= 0 ? pid_fd : -ESRCH;
}

/* Send a takeover request to a supervisor.  Return: the socket for its response, or a negative
 * errno. */
static int request_takeover(int pid_fd)
{
    int fds[2], there = (int)syscall(SYS_pidfd_getfd, pid_fd, MOUNT_TAKEOVER_FD, 0);
    if (there < 0)
        return -errno;
    int r = socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) < 0 ? -errno : 0;
    if (r == 0) {
        r = send_packet(there, ask, &fds[1], 1);
        (void)close(fds[1]);
        if (r < 0)
            (void)close(fds[0]);
    }
    (void)close(there);
    return r < 0 ? r : fds[0];
}

/* Obtain and validate the mount's descriptors from a supervisor.
 * Return: 0; -EAGAIN if the supervisor is busy; another negative errno. */
static int take_from(int pid_fd, struct live_upgrade *ret)
{
    int fd = request_takeover(pid_fd), given[2];
    if (fd < 0)
        return fd;
    struct pollfd p = {.fd = fd, .events = POLLIN};
    int r =
        poll(&p, 1, RESPONSE_TIMEOUT_MS) == 1 && receive_packet(fd, give, given, 2) ? 0 : -EAGAIN;
    if (r == 0 && (r = live_upgrade_check_records(given[1])) < 0) {
        (void)close(given[0]);
        (void)close(given[1]);
    }
    if (r < 0) {
        (void)close(fd);
        return r;
    }
    ret->fuse_fd = given[0];
    ret->records_fd = given[1];
    ret->socket_fd = (int)syscall(SYS_pidfd_getfd, pid_fd, MOUNT_TAKEOVER_SOCKET_FD, 0);
    ret->predecessor_fd = fd;
    return 0;
}

static int take(const char *dir, struct live_upgrade *ret)
{
    int pid_fd = find_supervisor(dir);
    if (pid_fd < 0)
        return pid_fd;
    int r = take_from(pid_fd, ret);
    (void)close(pid_fd);
    return r;
}

void mount_takeover_take(const char *dir, struct live_upgrade *ret)
{
    int r = -EAGAIN;
    for (int i = 0; i < TRIES && r == -EAGAIN && host_is_holdfast(dir); i++) {
        if (i > 0)
            (void)poll(NULL, 0, PAUSE_MS);
        r = take(dir, ret);
    }
    if (r == 0)
        LOG_INFO("taking over the mount from another process", "dir=%s", log_quote(bytes_str(dir)));
    /* Do not warn if the existing mount's daemon has already exited. */
    else if (r != -ENOTCONN && r != -ECONNABORTED && host_is_holdfast(dir))
        LOG_WARN("cannot take over the existing mount", "dir=%s error=\"%s\"",
                 log_quote(bytes_str(dir)), strerror(-r));
}

void mount_takeover_ready(struct live_upgrade *h)
{
    if (h->predecessor_fd >= 0)
        (void)send_packet(h->predecessor_fd, ready, NULL, 0); /* The old program may have exited. */
}
