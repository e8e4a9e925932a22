#include "tools/cli/term/terminal.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <unistd.h>

/* Switch to the alternate screen, hide the cursor and disable wrapping, so that an unexpectedly
 * wide character cannot spill into the next line. */
#define BEGIN "\x1b[?1049h\x1b[?25l\x1b[?7l\x1b[H\x1b[2J"
#define END   "\x1b[m\x1b[?7h\x1b[?25h\x1b[?1049l"

#define FLUSH_TIMEOUT_MS 1000 /* Timeout for flushing to a terminal that accepts no output. */

static void on_ready(uv_poll_t *poll_handle, int status, int events);

bool terminal_is_available(void)
{
    const char *type = getenv("TERM");
    return isatty(STDOUT_FILENO) == 1 && type != NULL && type[0] != '\0' &&
           strcmp(type, "dumb") != 0;
}

/* ---- Writing --------------------------------------------------------------------------------- */

static void flush(struct terminal *t)
{
    size_t done = 0;
    while (!t->ended && done < t->out.size) {
        ssize_t n = write(t->fd, t->out.data + done, t->out.size - done);
        if (n < 0 && errno == EAGAIN)
            break;
        t->ended = n < 0 && errno != EINTR;
        done += n > 0 ? (size_t)n : 0;
    }
    buf_consume(&t->out, done);
    (void)uv_poll_start(&t->poll, t->out.size > 0 ? UV_READABLE | UV_WRITABLE : UV_READABLE,
                        on_ready); /* Cannot fail on an initialized handle. */
}

/* Flush all output, blocking for up to FLUSH_TIMEOUT_MS at a time. */
static void flush_whole(struct terminal *t)
{
    struct pollfd p = {.fd = t->fd, .events = POLLOUT};
    flush(t);
    while (!t->ended && t->out.size > 0 && poll(&p, 1, FLUSH_TIMEOUT_MS) == 1)
        flush(t);
}

bool terminal_is_ready(const struct terminal *t)
{
    return t->out.size == 0 && !t->ended;
}

void terminal_invalidate(struct terminal *t)
{
    for (unsigned i = 0; i < t->n_shown; i++)
        free(t->shown[i]);
    free(t->shown);
    t->shown = NULL;
    t->n_shown = 0;
}

void terminal_draw(struct terminal *t, const struct buf *lines)
{
    if (t->n_shown != t->height) {
        terminal_invalidate(t);
        t->shown = xcalloc(t->height, sizeof(char *));
        t->n_shown = t->height;
        buf_printf(&t->out, "\x1b[2J");
    }
    for (unsigned i = 0; i < t->height; i++) {
        char *line = xasprintf("%.*s", (int)lines[i].size,
                               lines[i].data != NULL ? (const char *)lines[i].data : "");
        if (t->shown[i] != NULL && strcmp(t->shown[i], line) == 0) {
            free(line);
            continue;
        }
        buf_printf(&t->out, "\x1b[%u;1H\x1b[K%s", i + 1, line);
        free(t->shown[i]);
        t->shown[i] = line;
    }
    flush(t);
}

/* ---- Reading --------------------------------------------------------------------------------- */

static void read_keys(struct terminal *t)
{
    ssize_t n = read(t->fd, t->typed + t->n_typed, sizeof t->typed - t->n_typed);
    t->ended = n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR);
    t->n_typed += n > 0 ? (size_t)n : 0;
    size_t at = 0;
    while (at < t->n_typed) {
        struct key key;
        size_t size = key_read(t->typed + at, t->n_typed - at, &key);
        if (size == 0)
            break;
        at += size;
        t->on_key(t->arg, &key);
    }
    t->n_typed -= at;
    memmove(t->typed, t->typed + at, t->n_typed);
}

static void on_ready(uv_poll_t *poll_handle, int status, int events)
{
    struct terminal *t = poll_handle->data;
    bool waited = t->out.size > 0;
    if (status < 0)
        t->ended = true;
    if (status == 0 && (events & UV_READABLE) != 0)
        read_keys(t);
    if (waited)
        flush(t);
    if (t->ended) {
        (void)uv_poll_stop(poll_handle);
        t->on_end(t->arg);
    } else if (waited && t->out.size == 0) {
        t->on_change(t->arg);
    }
}

/* ---- Terminal modes and signals -------------------------------------------------------------- */

static void measure(struct terminal *t)
{
    struct winsize size = {0};
    bool known = ioctl(t->fd, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 && size.ws_row > 0;
    t->width = known ? size.ws_col : 80; /* A serial line reports no size. */
    t->height = known ? size.ws_row : 24;
}

static void set_raw(const struct terminal *t)
{
    struct termios raw = t->before;
    raw.c_lflag &= ~(tcflag_t)(ICANON | ECHO); /* Ctrl-C and Ctrl-Z still raise signals. */
    raw.c_lflag |= NOFLSH;                     /* Signals must not discard a partly drawn frame. */
    raw.c_cc[VMIN] = 1;
    raw.c_cc[VTIME] = 0;
    (void)tcsetattr(t->fd, TCSANOW, &raw); /* On failure, input stays line-buffered. */
}

static void enter_full_screen(struct terminal *t)
{
    set_raw(t);
    buf_printf(&t->out, BEGIN);
    terminal_invalidate(t);
    measure(t);
    flush(t);
}

static void restore(struct terminal *t)
{
    /* Resume output that Ctrl-S has stopped.  TCOON only undoes TCOOFF, so both are needed. */
    (void)tcflow(t->fd, TCOOFF);
    (void)tcflow(t->fd, TCOON);
    buf_printf(&t->out, END);
    flush_whole(t);
    (void)tcsetattr(t->fd, TCSANOW, &t->before); /* Fails if the terminal has hung up. */
}

static void on_resized(uv_signal_t *handle, int number)
{
    struct terminal *t = handle->data;
    (void)number;
    measure(t);
    terminal_invalidate(t);
    t->on_change(t->arg);
}

/* Handle Ctrl-Z: restore the terminal for the shell, stop, and set it up again on resuming. */
static void on_stopped(uv_signal_t *handle, int number)
{
    struct terminal *t = handle->data;
    (void)number;
    restore(t);
    (void)raise(SIGSTOP);
    enter_full_screen(t);
    t->on_change(t->arg);
}

/* Handle SIGCONT: after an uncatchable SIGSTOP, the shell has changed the screen and the modes. */
static void on_continued(uv_signal_t *handle, int number)
{
    struct terminal *t = handle->data;
    (void)number;
    set_raw(t);
    terminal_invalidate(t);
    t->on_change(t->arg);
}

/* Handle SIGHUP and SIGQUIT (Ctrl-\), so that the terminal is restored before the program exits. */
static void on_exit_signal(uv_signal_t *handle, int number)
{
    const struct terminal *t = handle->data;
    (void)number;
    t->on_end(t->arg);
}

static void watch_signal(uv_signal_t *handle, struct terminal *t, uv_signal_cb cb, int number)
{
    (void)uv_signal_init(t->poll.loop, handle); /* Cannot fail for a catchable signal. */
    handle->data = t;
    (void)uv_signal_start(handle, cb, number);
}

int terminal_open(struct terminal *t, uv_loop_t *loop)
{
    t->fd = open("/dev/tty", O_RDWR | O_CLOEXEC | O_NONBLOCK);
    if (t->fd < 0) /* There is no controlling terminal, as in some containers. */
        t->fd = open("/proc/self/fd/1", O_RDWR | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    if (t->fd < 0)
        return -errno;
    if (tcgetattr(t->fd, &t->before) < 0 || uv_poll_init(loop, &t->poll, t->fd) < 0) {
        int error = errno;
        (void)close(t->fd);
        return -error;
    }
    t->poll.data = t;
    watch_signal(&t->resized, t, on_resized, SIGWINCH);
    watch_signal(&t->stopped, t, on_stopped, SIGTSTP);
    watch_signal(&t->continued, t, on_continued, SIGCONT);
    watch_signal(&t->closed, t, on_exit_signal, SIGHUP);
    watch_signal(&t->quit, t, on_exit_signal, SIGQUIT);
    enter_full_screen(t);
    return 0;
}

void terminal_close(struct terminal *t)
{
    restore(t);
    uv_close((uv_handle_t *)&t->poll, NULL);
    uv_close((uv_handle_t *)&t->resized, NULL);
    uv_close((uv_handle_t *)&t->stopped, NULL);
    uv_close((uv_handle_t *)&t->continued, NULL);
    uv_close((uv_handle_t *)&t->closed, NULL);
    uv_close((uv_handle_t *)&t->quit, NULL);
    (void)close(t->fd);
    terminal_invalidate(t);
    buf_deinit(&t->out);
}
