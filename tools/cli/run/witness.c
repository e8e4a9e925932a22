#include "tools/cli/run/guard.h"

#include <poll.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <unistd.h>

static void send_note(int fd, struct signal_note note)
{
    if (send(fd, &note, sizeof note, MSG_NOSIGNAL) < 0)
        _exit(0);
}

/* The reply to a request follows the notes of all signals that arrived before the request. */
void witness_run(int link_fd)
{
    int signal_fd = helper_begin("run-witness", link_fd);
    struct pollfd fds[] = {{.fd = link_fd, .events = POLLIN}, {.fd = signal_fd, .events = POLLIN}};
    for (;;) {
        struct signalfd_siginfo info;
        struct signal_note request;
        (void)poll(fds, 2, -1);
        ssize_t n = recv(link_fd, &request, sizeof request, MSG_DONTWAIT);
        if (n == 0)
            _exit(0);
        while (read(signal_fd, &info, sizeof info) == (ssize_t)sizeof info)
            send_note(link_fd, (struct signal_note){(int)info.ssi_signo, info.ssi_pid});
        if (n > 0)
            send_note(link_fd, request);
    }
}
