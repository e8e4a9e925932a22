/* A process of the differential test.  It receives one request at a time on its standard input, a
 * SOCK_SEQPACKET socket, makes one system call, and sends the result back.  workers.py is the other
 * end and defines the same two messages. */
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/capability.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define TEXT_MAX 512
#define FD_LIMIT 1024

struct request {
    char op[16];
    int64_t arg[5];
    char text[2][TEXT_MAX];
};

struct response {
    int64_t result; /* A negative errno on failure. */
    int64_t value[6];
    char data[TEXT_MAX];
};

static int do_stat(const struct request *q, struct response *r)
{
    struct stat st;
    int fd = (int)q->arg[0];
    struct statx fresh;
    /* The kernel may cache attributes for an O_PATH descriptor: an allowed difference. */
    if (q->text[0][0] == '\0' && (fcntl(fd, F_GETFL) & O_PATH) != 0)
        (void)statx(fd, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_BASIC_STATS, &fresh);
    int rv = q->text[0][0] == '\0' ? fstat(fd, &st) : fstatat(fd, q->text[0], &st, (int)q->arg[1]);
    if (rv == 0) {
        r->value[0] = st.st_mode;
        r->value[1] = (int64_t)st.st_ino;
        r->value[2] = (int64_t)st.st_nlink;
        r->value[3] = st.st_size;
        r->value[4] = st.st_uid;
        r->value[5] = st.st_gid;
    }
    return rv;
}

static int do_fcntl(const struct request *q, struct response *r)
{
    struct flock lock = {.l_type = (short)q->arg[2], .l_start = q->arg[3], .l_len = q->arg[4]};
    int rv = fcntl((int)q->arg[0], (int)q->arg[1], &lock);
    r->value[0] = lock.l_type;
    r->value[1] = lock.l_start;
    r->value[2] = lock.l_len;
    r->value[3] = lock.l_pid;
    return rv;
}

/* The child serves `channel` and sends its own pid there.  It starts a new session, so that its
 * parent does not inherit its leases. */
static int do_fork(int channel)
{
    pid_t pid = fork();
    if (pid == 0 && (dup2(channel, STDIN_FILENO) < 0 || setsid() < 0))
        _exit(1);
    close(channel);
    return pid == 0 ? getpid() : pid;
}

/* Enter a directory as root, and then take a uid, a gid, a supplementary group and a umask. */
static int do_start(const struct request *q)
{
    gid_t group = (gid_t)q->arg[2];
    (void)umask((mode_t)q->arg[3]);
    if (chdir(q->text[0]) < 0 || setgroups(1, &group) < 0 || setegid((gid_t)q->arg[1]) < 0)
        return -1;
    return seteuid((uid_t)q->arg[0]);
}

/* Remove a lease regardless of the modes of its directories.  The uid must remain its creator's, so
 * the process regains only its capabilities, and keeps them. */
static int do_force_unlink(const char *path, int flags)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct data[2];
    if (syscall(SYS_capget, &header, data) < 0)
        return -1;
    data[0].effective = data[0].permitted;
    return syscall(SYS_capset, &header, data) < 0 ? -1 : unlinkat(AT_FDCWD, path, flags);
}

static int do_reset(void)
{
    if (seteuid(0) < 0)
        return -1;
    return close_range(STDERR_FILENO + 1, FD_LIMIT, 0) < 0 ? -1 : chdir("/");
}

/* The kernel computes the offset after an append from its cached size: an allowed difference. */
static ssize_t write_and_settle(int fd, const char *text)
{
    ssize_t n = write(fd, text, strlen(text));
    if (n > 0 && (fcntl(fd, F_GETFL) & O_APPEND) != 0)
        (void)lseek(fd, 0, SEEK_END);
    return n;
}

/* The kernel checks the owner and group that it has cached: an allowed difference. */
static int refresh_and_fchown(int fd, uid_t uid, gid_t gid)
{
    struct stat st;
    (void)fstat(fd, &st);
    return fchown(fd, uid, gid);
}

static int64_t perform(const struct request *q, int channel, struct response *r, size_t *size)
{
    const char *first = q->text[0], *second = q->text[1];
    int fd = (int)q->arg[0];
    int64_t a = q->arg[1], b = q->arg[2];

#define IS(name) (strcmp(q->op, name) == 0)
    if (IS("read") || IS("pread")) {
        size_t count = a < TEXT_MAX ? (size_t)a : TEXT_MAX;
        ssize_t n = IS("read") ? read(fd, r->data, count) : pread(fd, r->data, count, b);
        *size = n > 0 ? (size_t)n : 0;
        return n;
    }
    if (IS("open"))
        return openat(fd, first, (int)a, (mode_t)b);
    if (IS("close"))
        return close(fd);
    if (IS("dup"))
        return dup(fd);
    if (IS("write"))
        return write_and_settle(fd, first);
    if (IS("pwrite"))
        return pwrite(fd, first, strlen(first), a);
    if (IS("fsync"))
        return fsync(fd);
    if (IS("lseek"))
        return lseek(fd, a, (int)b);
    if (IS("truncate"))
        return truncate(first, a);
    if (IS("ftruncate"))
        return ftruncate(fd, a);
    if (IS("fchmod"))
        return fchmod(fd, (mode_t)a);
    if (IS("chmod"))
        return fchmodat(fd, first, (mode_t)b, 0);
    if (IS("fchown"))
        return refresh_and_fchown(fd, (uid_t)a, (gid_t)b);
    if (IS("chown"))
        return fchownat(fd, first, (uid_t)a, (gid_t)b, (int)q->arg[3]);
    if (IS("stat"))
        return do_stat(q, r);
    if (IS("flock"))
        return flock(fd, (int)a);
    if (IS("fcntl"))
        return do_fcntl(q, r);
    if (IS("rename"))
        return renameat2(fd, first, (int)a, second, (unsigned)b);
    if (IS("link"))
        return linkat(fd, first, (int)a, second, 0);
    if (IS("symlink"))
        return symlinkat(second, fd, first);
    if (IS("unlink"))
        return unlinkat(fd, first, (int)a);
    if (IS("mkdir"))
        return mkdirat(fd, first, (mode_t)b);
    if (IS("start"))
        return do_start(q);
    if (IS("force_unlink"))
        return do_force_unlink(first, (int)q->arg[0]);
    if (IS("fchdir"))
        return fchdir(fd);
    if (IS("fork"))
        return do_fork(channel);
    if (IS("reset"))
        return do_reset();
    if (IS("exit"))
        _exit(0);
#undef IS
    errno = ENOSYS;
    return -1;
}

/* Return: 0, or -1 when the test has closed the socket.  *channel is the descriptor that came with
 * the request, or -1. */
static int receive(struct request *q, int *channel)
{
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(sizeof(int))];
    } control;
    struct iovec part = {q, sizeof *q};
    struct msghdr message = {.msg_iov = &part,
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof control};

    if (recvmsg(STDIN_FILENO, &message, 0) != (ssize_t)sizeof *q)
        return -1;
    *channel = -1;
    if (message.msg_controllen > 0)
        memcpy(channel, CMSG_DATA(&control.header), sizeof *channel);
    return 0;
}

int main(void)
{
    struct request q;
    int channel;

    signal(SIGCHLD, SIG_IGN); /* The test waits on pidfds, so no worker has to reap its children. */
    while (receive(&q, &channel) == 0) {
        struct response r = {0};
        size_t size = 0;
        r.result = perform(&q, channel, &r, &size);
        if (r.result < 0)
            r.result = -errno;
        if (send(STDIN_FILENO, &r, offsetof(struct response, data) + size, MSG_NOSIGNAL) < 0)
            return 1;
    }
    return 0;
}
