/* Delivers the signals that stop the mount's daemon or reload its certificates as event loop
 * callbacks.
 *
 * The signals are read from a signalfd(2) and stay blocked until the process exits.  libuv's signal
 * handles are unsuitable because closing one restores the default action, so a late signal would
 * kill a daemon that is still closing its session. */
#ifndef FS_SIGNALS_H
#define FS_SIGNALS_H

#include <uv.h>

struct signals {
    uv_poll_t poll;
    int fd; /* -1 when closed. */
    void (*on_signal)(void *arg, int number);
    void *arg;
};

/* Call on_signal() for SIGTERM, SIGINT, SIGHUP and SIGCONT.  They are blocked in the calling thread
 * and in threads that it creates later, so call this before creating any.  `s` must stay in place
 * until it is closed and the loop has run once more.
 * Return: 0, or a negative errno, in which case `s` counts as closed. */
int signals_open(struct signals *s,
                 uv_loop_t *loop,
                 void (*on_signal)(void *arg, int number),
                 void *arg);

/* Stop the callbacks; later signals have no effect.  Safe to call more than once. */
void signals_close(struct signals *s);

#endif
