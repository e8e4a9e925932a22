#include "fs/program/supervisor/daemon_link.h"

#include "raftstore/base/log.h"
#include "raftstore/base/proc.h"

#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define IDLE_MS           4u
#define CHECK_INTERVAL_MS 50u
#define REST_MS           10

void daemon_link_open(struct daemon_link *l, int fd, int stat_fd)
{
    *l = (struct daemon_link){.fd = fd, .stat_fd = stat_fd};
}

int daemon_link_stat(void)
{
    return open("/proc/self/stat", O_RDONLY | O_CLOEXEC);
}

static void send_message(struct daemon_link *l, struct daemon_link_message *m, int fd)
{
    char space[CMSG_SPACE(sizeof fd)] = {0};
    struct iovec part = {m, offsetof(struct daemon_link_message, text) + strlen(m->text) + 1};
    struct msghdr head = {.msg_iov = &part, .msg_iovlen = 1};
    if (fd >= 0) {
        head.msg_control = space;
        head.msg_controllen = sizeof space;
        struct cmsghdr *c = CMSG_FIRSTHDR(&head);
        c->cmsg_level = SOL_SOCKET;
        c->cmsg_type = SCM_RIGHTS;
        c->cmsg_len = CMSG_LEN(sizeof fd);
        memcpy(CMSG_DATA(c), &fd, sizeof fd);
    }
    while (sendmsg(l->fd, &head, MSG_NOSIGNAL) < 0)
        if (errno != EINTR) { /* The supervisor has exited. */
            LOG_WARN("cannot send a message to the supervisor", "type=%u error=%d", m->type, errno);
            return;
        }
}

void daemon_link_mounted(struct daemon_link *l, int fuse_fd)
{
    struct daemon_link_message m = {.type = DAEMON_LINK_MOUNTED};
    send_message(l, &m, fuse_fd);
}

void daemon_link_ready(struct daemon_link *l, bool mounted, const char *message)
{
    struct daemon_link_message m = {
        .type = DAEMON_LINK_READY, .number = mounted, .has_text = message != NULL};
    (void)snprintf(m.text, sizeof m.text, "%s",
                   message != NULL ? message : ""); /* Truncation is intended. */
    send_message(l, &m, -1);
}

void daemon_link_stopping(struct daemon_link *l)
{
    struct daemon_link_message m = {.type = DAEMON_LINK_STOPPING};
    send_message(l, &m, -1);
}

void daemon_link_heartbeat(struct daemon_link *l, uint64_t timeout_ms, uint64_t deadline_boot_ns)
{
    struct daemon_link_message m = {
        .type = DAEMON_LINK_HEARTBEAT, .number = timeout_ms, .deadline_boot_ns = deadline_boot_ns};
    (void)send(l->fd, &m, offsetof(struct daemon_link_message, text), MSG_NOSIGNAL | MSG_DONTWAIT);
}

static bool is_stopped(const struct daemon_link *l)
{
    char text[128]; /* The start of /proc/PID/stat: "PID (NAME) STATE ...". */
    ssize_t n = pread(l->stat_fd, text, sizeof text - 1, 0);
    if (n <= 0)
        return false;
    text[n] = '\0';
    return proc_stat_field(text, PROC_STAT_STATE)[0] == 'T';
}

bool daemon_link_follow(struct daemon_link *l, uint64_t now_ms)
{
    const struct timespec rest = {.tv_nsec = REST_MS * 1000000};
    bool busy = now_ms - l->event_ms < IDLE_MS && now_ms - l->checked_ms < CHECK_INTERVAL_MS,
         stopped = false;
    l->event_ms = now_ms;
    if (busy || l->stat_fd < 0)
        return false;
    l->checked_ms = now_ms;
    while (is_stopped(l)) {
        stopped = true;
        (void)nanosleep(&rest, NULL);
    }
    return stopped;
}

int daemon_link_receive(int fd, struct daemon_link_message *ret, int *ret_fd)
{
    char space[CMSG_SPACE(sizeof *ret_fd)] = {0};
    struct iovec part = {ret, sizeof *ret - 1};
    struct msghdr head = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = space, .msg_controllen = sizeof space};
    memset(ret, 0, sizeof *ret);
    *ret_fd = -1;
    ssize_t n = recvmsg(fd, &head, MSG_CMSG_CLOEXEC | MSG_DONTWAIT);
    if (n <= 0)
        return n == 0 ? 0 : errno == ECONNRESET ? 0 : -errno;
    const struct cmsghdr *c = CMSG_FIRSTHDR(&head);
    if (c != NULL && c->cmsg_level == SOL_SOCKET && c->cmsg_type == SCM_RIGHTS)
        memcpy(ret_fd, CMSG_DATA(c), sizeof *ret_fd);
    return 1;
}
