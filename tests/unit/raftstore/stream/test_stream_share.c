/* Tests that work per loop iteration is bounded and that every stream makes progress. */
#include "tests/unit/raftstore/stream/net_harness.h"

#include "raftstore/wire/frame.h"
#include "tests/unit/support/test.h"

#include <sys/socket.h>
#include <unistd.h>

enum { FRAME_BYTES = 64, SENDERS_MAX = 2 * STREAM_TURN_WAITERS };

struct sender {
    struct stream *stream;
    int fd;
    unsigned n_received;
};

static struct net net;
static struct sender senders[SENDERS_MAX];
static unsigned n_received;

static int on_frame(void *arg, struct bytes body)
{
    struct sender *s = arg;
    assert_int_equal(body.size, FRAME_BYTES - FRAME_HEADER_BYTES);
    s->n_received++;
    n_received++;
    return 0;
}

static void on_ended(void *arg, int status)
{
    (void)arg;
    fail_msg("a stream ended with status %d", status);
}

/* Connect a sender whose frames are already in the socket. */
static void add_sender(struct sender *s, unsigned n_frames)
{
    static const struct stream_ops ops = {.frame = on_frame, .ended = on_ended};
    static const uint8_t frame[FRAME_BYTES] = {FRAME_BYTES - FRAME_HEADER_BYTES};
    struct buf frames = BUF_INIT;
    int fds[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    for (unsigned i = 0; i < n_frames; i++)
        buf_add(&frames, frame, sizeof frame);
    assert_int_equal(write(fds[0], frames.data, frames.size), frames.size);
    buf_deinit(&frames);
    *s = (struct sender){.stream = stream_new(&net.hub, true, TLS_SERVER), .fd = fds[0]};
    assert_int_equal(uv_pipe_open((uv_pipe_t *)stream_handle(s->stream), fds[1]), 0);
    stream_share(s->stream);
    assert_int_equal(stream_start(s->stream, &ops, s, FRAME_BYTES, 0), 0);
}

static void turn(void)
{
    unsigned before = n_received;
    (void)uv_run(&net.loop, UV_RUN_NOWAIT);
    assert_true((n_received - before) * FRAME_BYTES <= STREAM_TURN_BYTES);
}

static void finish(unsigned n_senders, unsigned n_frames)
{
    for (unsigned i = 0; i < 1000 && n_received < n_frames; i++)
        turn();
    assert_int_equal(n_received, n_frames);
    for (unsigned i = 0; i < n_senders; i++) {
        stream_close(senders[i].stream);
        assert_int_equal(close(senders[i].fd), 0);
    }
    net_end(&net);
    n_received = 0;
}

TEST(test_busy_streams_get_equal_shares)
{
    enum { BUSY = 12, FRAMES = 2000, SHARE = STREAM_TURN_BYTES / BUSY / FRAME_BYTES };
    unsigned before[BUSY];
    net_begin(&net);
    for (unsigned i = 0; i < BUSY; i++)
        add_sender(&senders[i], FRAMES);
    turn();
    for (unsigned i = 0; i < BUSY; i++)
        before[i] = senders[i].n_received;
    add_sender(&senders[BUSY], 1);
    turn();
    for (unsigned i = 0; i < BUSY; i++)
        assert_int_equal(senders[i].n_received - before[i], SHARE);
    turn();
    assert_int_equal(senders[BUSY].n_received, 1);
    finish(BUSY + 1, BUSY * FRAMES + 1);
}

TEST(test_many_streams_take_turns)
{
    enum { FRAMES = 200 };
    net_begin(&net);
    for (unsigned i = 0; i < SENDERS_MAX; i++)
        add_sender(&senders[i], FRAMES);
    for (unsigned i = 0; i < 1 + SENDERS_MAX / STREAM_TURN_WAITERS; i++)
        turn();
    for (unsigned i = 0; i < SENDERS_MAX; i++)
        assert_true(senders[i].n_received > 0);
    finish(SENDERS_MAX, SENDERS_MAX * FRAMES);
}
