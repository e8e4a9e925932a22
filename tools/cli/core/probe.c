/* A probe runs in a child process that can be abandoned: a process that waits for a hung FUSE
 * daemon does not exit even on SIGKILL.
 *
 * The child reports its progress through a pipe: 'n' if the name does not resolve, 'c' if it does,
 * and 'd' when done, followed by errno and the data read. */
#include "tools/cli/core/probe.h"

#include "raftstore/base/address.h"
#include "tools/cli/core/subprocess.h"

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/xattr.h>
#include <unistd.h>

#define TEXT_BYTES_MAX 4000 /* A message of this size fits in one atomic pipe write. */
#define EXIT_MS        200  /* Time allowed for a child that has not finished to die of SIGKILL. */

struct probe {
    pid_t pid; /* Negative if the child could not be started. */
    int fd;
    bool is_file;
    uint64_t end_ns;
};

/* ---- The child ------------------------------------------------------------------------------- */

static void send_progress(int out, char what, const void *data, size_t size)
{
    char message[1 + TEXT_BYTES_MAX];
    message[0] = what;
    if (size > 0)
        memcpy(message + 1, data, size);
    (void)!write(out, message, 1 + size); /* A failure cannot be reported. */
}

/* Test a TCP connection to `to`.  Return: 0 or a positive errno. */
static int connect_to(const struct addrinfo *to)
{
    int fd = socket(to->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int error = fd < 0 || connect(fd, to->ai_addr, to->ai_addrlen) < 0 ? errno : 0;
    if (fd >= 0)
        (void)close(fd);
    return error;
}

static void try_address(int out, const char *text)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *list = NULL;
    struct address address;
    char port[8];
    int error = 0;
    if (address_parse(text, &address) < 0 || address.is_unix)
        return;
    (void)snprintf(port, sizeof port, "%u", address.port);
    if (getaddrinfo(address.host, port, &hints, &list) != 0) {
        send_progress(out, 'n', NULL, 0);
        return;
    }
    send_progress(out, 'c', NULL, 0);
    for (const struct addrinfo *at = list; at != NULL; at = at->ai_next) {
        error = connect_to(at);
        if (error == 0)
            break;
    }
    freeaddrinfo(list);
    send_progress(out, 'd', &error, sizeof error);
}

static void try_file(int out, const char *path)
{
    char result[TEXT_BYTES_MAX];
    int error = 0, fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd >= 0 ? read(fd, result + sizeof error, sizeof result - sizeof error) : -1;
    if (n < 0)
        error = errno;
    memcpy(result, &error, sizeof error);
    send_progress(out, 'd', result, sizeof error + (n > 0 ? (size_t)n : 0));
}

/* A daemon replies to listxattr(2) on its root without the cluster, and the kernel takes no lock. */
static void try_daemon(int out, const char *dir)
{
    int error = listxattr(dir, NULL, 0) < 0 ? errno : 0;
    send_progress(out, 'd', &error, sizeof error);
}

typedef void probe_function(int out, const char *target);

/* Run the probe in the child.  Close inherited descriptors first, so that a hung child does not
 * keep another process's pipe open. */
[[noreturn]] static void run_probe(int out, const char *target, probe_function *function)
{
    int nothing = open("/dev/null", O_RDWR);
    for (int fd = 0; fd < 3; fd++)
        (void)dup2(nothing, fd);
    (void)dup2(out, 3);
    (void)close_range(4, ~0u, 0);
    function(3, target);
    _exit(0);
}

/* ---- The parent ------------------------------------------------------------------------------ */

static struct probe *start(const char *target, probe_function *function)
{
    struct probe *p = xcalloc(1, sizeof *p);
    int fds[2] = {-1, -1};
    p->is_file = function != try_address;
    p->end_ns = clock_mono_ns(clock_system()) + PROBE_MS * NS_PER_MS;
    (void)fflush(stdout);
    p->pid = pipe2(fds, O_CLOEXEC) == 0 ? fork() : -1;
    if (p->pid == 0)
        run_probe(fds[1], target, function);
    if (fds[1] >= 0)
        (void)close(fds[1]);
    p->fd = fds[0];
    return p;
}

struct probe *probe_address(const char *address)
{
    return start(address, try_address);
}

struct probe *probe_file(const char *path)
{
    return start(path, try_file);
}

struct probe *probe_daemon(const char *dir)
{
    return start(dir, try_daemon);
}

/* Read the child's output until end of file or `end_ns`.  Return: true at end of file. */
static bool read_output(const struct probe *p, uint64_t end_ns, struct buf *out)
{
    for (;;) {
        uint64_t now = clock_mono_ns(clock_system());
        struct pollfd wait = {.fd = p->fd, .events = POLLIN};
        int ms = now < end_ns ? (int)((end_ns - now) / NS_PER_MS) + 1 : 0;
        if (p->fd < 0 || poll(&wait, 1, ms) <= 0)
            return false;
        ssize_t n = read(p->fd, buf_reserve(out, TEXT_BYTES_MAX), TEXT_BYTES_MAX);
        if (n <= 0)
            return n == 0;
        out->size += (size_t)n;
    }
}

/* Kill and reap the child.  Its end of the pipe closes when it exits, after which waitpid() cannot
 * hang.  Only a child that is blocked in a FUSE request is abandoned. */
static void reap(const struct probe *p)
{
    AUTO_BUF struct buf rest = BUF_INIT;
    (void)kill(p->pid, SIGKILL);
    if (read_output(p, clock_mono_ns(clock_system()) + EXIT_MS * NS_PER_MS, &rest))
        (void)subprocess_wait(p->pid);
}

static enum probe_result result_of(int error)
{
    return error == 0                                    ? PROBE_FINE
           : error == ECONNREFUSED                       ? PROBE_REFUSED
           : error == ETIMEDOUT || error == EHOSTUNREACH ? PROBE_SILENT
                                                         : PROBE_FAILED;
}

enum probe_result probe_finish(struct probe *p, char **ret_text, int *ret_errno)
{
    struct buf output = BUF_INIT;
    int error = ETIMEDOUT;
    (void)read_output(p, p->end_ns, &output);
    buf_add(&output, "", 1);
    const char *at = (const char *)output.data;
    bool resolved = p->is_file || *at == 'c';
    at += *at == 'c';
    bool done = *at == 'd' && output.size > sizeof error + 1;
    if (done)
        memcpy(&error, at + 1, sizeof error);
    if (ret_text != NULL)
        *ret_text = error == 0 ? xstrdup(at + 1 + sizeof error) : NULL;
    if (ret_errno != NULL)
        *ret_errno = error;
    buf_deinit(&output);
    if (p->pid > 0)
        reap(p);
    if (p->fd >= 0)
        (void)close(p->fd);
    free(p);
    return resolved ? result_of(error) : PROBE_NO_NAME;
}

char *probe_listeners(const char *addresses)
{
    struct probe *probes[LOCK_MEMBERS_MAX];
    char *list = xstrdup(addresses), *rest = list, *words[LOCK_MEMBERS_MAX];
    struct buf found = BUF_INIT;
    while (rest != NULL) {
        unsigned n = 0;
        for (; n < LOCK_MEMBERS_MAX && (words[n] = strsep(&rest, ",")) != NULL; n++)
            probes[n] = probe_address(words[n]);
        for (unsigned i = 0; i < n; i++)
            if (probe_finish(probes[i], NULL, NULL) == PROBE_FINE)
                buf_printf(&found, "%s%s", found.size > 0 ? "," : "", words[i]);
    }
    if (found.size > 0)
        buf_add(&found, "", 1);
    free(list);
    return (char *)found.data;
}

/* Return true if `text` has a field with the value `address`. */
static bool has_field(const char *text, const char *address)
{
    char *field = xasprintf("=%s", address);
    const char *at = strcasestr(text, field);
    while (at != NULL && strchr(" \n", at[strlen(field)]) == NULL)
        at = strcasestr(at + 1, field);
    free(field);
    return at != NULL;
}

bool probe_mount_has_node(const char *dir, const char *addresses, bool if_silent)
{
    char *path = xasprintf("%s/.holdfast/members", dir), *text = NULL;
    char *list = xstrdup(addresses), *rest = list;
    bool found = false, responds = probe_finish(probe_file(path), &text, NULL) == PROBE_FINE;
    while (responds && !found && rest != NULL)
        found = has_field(text, strsep(&rest, ","));
    free(list);
    free(text);
    free(path);
    return responds ? found : if_silent;
}
