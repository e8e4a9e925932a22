/* bench-delay: runs a command with a slow network and a slow disk.
 *
 * The command gets a private network namespace with the TUN device "delay0". Each packet that is
 * routed to the device is delivered half a round trip later; slow_network.py adds the routes.
 * A seccomp filter holds each fsync() and fdatasync() of the command and its descendants.
 * Both delays apply below the C library, so they are the same for C, Go and Java programs.
 *
 * With --syncs FILE, only syncs are delayed, by the microseconds that the file contains at the time,
 * and the command keeps the process ID. */
#include "raftstore/base/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/if_tun.h>
#include <linux/seccomp.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#define DELAY_US_MAX 1000000ul
#define PACKET_MAX   65536u
/* Items that are due this soon are released now, because a timer would fire later than that. */
#define EARLY_NS 20000u

/* A delayed packet, or the notification ID of a delayed system call. */
struct delay_item {
    struct delay_item *next;
    uint64_t due_ns;
    size_t size;
    unsigned char data[];
};

/* All items of a queue have the same delay, so they are due in the order of their arrival. */
struct delay_queue {
    int fd;
    uint64_t delay_ns;
    const char *delay_file; /* If set, it has the current delay. */
    void (*release)(int fd, const struct delay_item *item);
    struct delay_item *first;
    struct delay_item *last;
};

static volatile sig_atomic_t command_pid;

[[noreturn]] static void die(const char *operation)
{
    (void)fprintf(stderr,
                  "bench-delay: cannot %s: %s (requires root, /dev/net/tun and Linux 5.19)\n",
                  operation, strerror(errno));
    exit(1);
}

static uint64_t now_ns(void)
{
    return clock_mono_ns(clock_system());
}

static void queue_add(struct delay_queue *q, const void *data, size_t size)
{
    struct delay_item *item = malloc(sizeof *item + size);

    if (item == NULL)
        abort();
    *item = (struct delay_item){.due_ns = now_ns() + q->delay_ns, .size = size};
    memcpy(item->data, data, size);
    if (q->first == NULL)
        q->first = item;
    else
        q->last->next = item;
    q->last = item;
}

/* Release the items that are due. Return: when the next item is due, or UINT64_MAX. */
static uint64_t queue_release(struct delay_queue *q)
{
    uint64_t until_ns = now_ns() + EARLY_NS;

    while (q->first != NULL && q->first->due_ns <= until_ns) {
        struct delay_item *item = q->first;
        q->first = item->next;
        q->release(q->fd, item);
        free(item);
    }
    return q->first != NULL ? q->first->due_ns : UINT64_MAX;
}

static int packets_open(void)
{
    struct ifreq request = {.ifr_name = "delay0", .ifr_flags = IFF_TUN | IFF_NO_PI};

    if (unshare(CLONE_NEWNET) != 0)
        die("create a network namespace");
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 || ioctl(fd, TUNSETIFF, &request) != 0)
        die("create a TUN device");
    return fd;
}

static void packets_receive(struct delay_queue *q)
{
    static unsigned char packet[PACKET_MAX];
    ssize_t size;

    while ((size = read(q->fd, packet, sizeof packet)) > 0)
        queue_add(q, packet, (size_t)size);
}

static void packet_release(int fd, const struct delay_item *item)
{
    if (write(fd, item->data, item->size) < 0)
        die("deliver a packet");
}

/* Install the filter in this process, which never syncs, so that the command inherits it. */
static int syncs_open(void)
{
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
    };
    struct sock_fprog program = {.len = sizeof filter / sizeof filter[0], .filter = filter};
    /* As on a disk, a signal does not interrupt the wait. SPEC_ALLOW keeps the filter from enabling
     * CPU mitigations that would slow the command down. */
    long fd = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
                      SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV |
                          SECCOMP_FILTER_FLAG_SPEC_ALLOW,
                      &program);

    if (fd < 0)
        die("install a seccomp filter");
    return (int)fd;
}

static void syncs_receive(struct delay_queue *q)
{
    struct seccomp_notif call = {0};
    FILE *f = q->delay_file != NULL ? fopen(q->delay_file, "re") : NULL;
    char text[32];

    if (f != NULL && fgets(text, sizeof text, f) != NULL)
        q->delay_ns = strtoull(text, NULL, 10) * 1000;
    if (f != NULL)
        (void)fclose(f);
    /* The request fails if the caller was interrupted in the meantime. */
    if (ioctl(q->fd, SECCOMP_IOCTL_NOTIF_RECV, &call) == 0)
        queue_add(q, &call.id, sizeof call.id);
}

static void sync_release(int fd, const struct delay_item *item)
{
    struct seccomp_notif_resp response = {.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};

    memcpy(&response.id, item->data, sizeof response.id);
    (void)ioctl(fd, SECCOMP_IOCTL_NOTIF_SEND, &response); /* The caller may have been killed. */
}

/* Delay packets and syncs until the process that `pidfd` refers to exits. */
static void serve(struct delay_queue *packets, struct delay_queue *syncs, int pidfd)
{
    struct pollfd fds[] = {{packets->fd, POLLIN, 0}, {syncs->fd, POLLIN, 0}, {pidfd, POLLIN, 0}};

    while (fds[2].revents == 0) {
        uint64_t packet_ns = queue_release(packets);
        uint64_t sync_ns = queue_release(syncs);
        uint64_t due_ns = packet_ns < sync_ns ? packet_ns : sync_ns;
        uint64_t now = now_ns();
        uint64_t wait_ns = due_ns > now + EARLY_NS ? due_ns - now - EARLY_NS : 0;
        struct timespec timeout = {(time_t)(wait_ns / NS_PER_S), (long)(wait_ns % NS_PER_S)};

        if (ppoll(fds, 3, due_ns == UINT64_MAX ? NULL : &timeout, NULL) <= 0)
            continue;
        if (fds[0].revents & POLLIN)
            packets_receive(packets);
        if (fds[1].revents & POLLIN)
            syncs_receive(syncs);
    }
}

static void forward_signal(int number)
{
    (void)kill(command_pid, number);
}

static bool parse_delay(const char *text, uint64_t *ret_ns)
{
    char *end;
    unsigned long us = strtoul(text, &end, 10);

    *ret_ns = us * 1000;
    return end != text && *end == '\0' && us <= DELAY_US_MAX;
}

static int run_with_slow_syncs(const char *file, char **command)
{
    struct delay_queue syncs = {.fd = syncs_open(), .delay_file = file, .release = sync_release};
    int pidfd = (int)syscall(SYS_pidfd_open, getpid(), 0);
    pid_t server = pidfd >= 0 ? fork() : -1;

    if (server < 0)
        die("start the command");
    if (server == 0) {
        serve(&(struct delay_queue){.fd = -1}, &syncs, pidfd);
        return 0;
    }
    execvp(command[0], command);
    perror(command[0]);
    return 127;
}

int main(int argc, char **argv)
{
    struct delay_queue packets = {.release = packet_release};
    struct delay_queue syncs = {.release = sync_release};
    int status;

    if (argc >= 4 && strcmp(argv[1], "--syncs") == 0)
        return run_with_slow_syncs(argv[2], argv + 3);
    if (argc < 4 || !parse_delay(argv[1], &packets.delay_ns) ||
        !parse_delay(argv[2], &syncs.delay_ns)) {
        (void)fprintf(stderr,
                      "usage: bench-delay ROUND_TRIP_US SYNC_US COMMAND... (0 to %lu us)\n"
                      "       bench-delay --syncs FILE COMMAND...\n",
                      DELAY_US_MAX);
        return 2;
    }
    packets.delay_ns /= 2;
    packets.fd = packets_open();
    syncs.fd = syncs_open();
    command_pid = fork();
    if (command_pid == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGTERM);
        execvp(argv[3], argv + 3);
        perror(argv[3]);
        _exit(127);
    }
    int pidfd = command_pid < 0 ? -1 : (int)syscall(SYS_pidfd_open, command_pid, 0);
    if (pidfd < 0)
        die("start the command");
    /* The command needs the network while it shuts down, so this process exits after it. */
    (void)signal(SIGINT, SIG_IGN);
    (void)signal(SIGTERM, forward_signal);
    /* Real-time priority keeps the delays constant when the benchmark saturates the CPUs. */
    if (sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){.sched_priority = 1}) != 0)
        perror("bench-delay: delays will grow under load: cannot set real-time priority");
    serve(&packets, &syncs, pidfd);
    if (waitpid(command_pid, &status, 0) < 0)
        die("wait for the command");
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}
