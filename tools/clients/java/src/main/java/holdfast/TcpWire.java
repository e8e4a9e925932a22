package holdfast;

import static holdfast.Clock.MILLISECOND;
import static holdfast.Clock.clamp;
import static holdfast.Clock.now;

import java.io.IOException;
import java.io.InterruptedIOException;
import java.net.InetSocketAddress;
import java.net.SocketTimeoutException;
import java.net.StandardSocketOptions;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.util.concurrent.locks.LockSupport;

/**
 * A TCP socket whose time limits need no other thread. It uses a channel, because a plain Socket ignores an interrupt
 * on a platform thread, and follows the JVM's SOCKS settings. An interrupt causes an IOException and remains set.
 */
final class TcpWire implements Wire {
    // For each thread, the JDK keeps a native buffer of the size of its largest read, and 10,000 threads may wait.
    static final int READ_MAX = 2048;

    private final SocketChannel channel;

    TcpWire() throws IOException {
        channel = SocketChannel.open();
    }

    void connect(InetSocketAddress address, long end) throws IOException {
        channel.setOption(StandardSocketOptions.TCP_NODELAY, true);
        channel.socket().connect(address, millis(end - now()));
    }

    @Override
    public int read(ByteBuffer target, long end) throws IOException {
        checkInterrupt();
        long left = end - now();
        int position = target.position();
        int size = Math.min(target.remaining(), READ_MAX);
        int count;
        channel.configureBlocking(left > 0);
        if (left > 0) {
            channel.socket().setSoTimeout(millis(left));
            try {
                count = channel.socket().getInputStream().read(target.array(), target.arrayOffset() + position, size);
            } catch (SocketTimeoutException e) {
                count = 0;
            }
        } else {
            count = channel.read(target.slice(position, size));
        }
        target.position(position + Math.max(count, 0));
        return count;
    }

    /** A blocking write has no timeout, so this polls. A request rarely fills the send buffer. */
    @Override
    public void write(ByteBuffer source, long end) throws IOException {
        channel.configureBlocking(false);
        channel.write(source);
        while (source.hasRemaining()) {
            if (now() >= end) {
                throw new SocketTimeoutException("sending the request timed out");
            }
            LockSupport.parkNanos(5 * MILLISECOND);
            checkInterrupt();
            channel.write(source);
        }
    }

    /** Any thread may call this, which ends a blocked operation. */
    void close() {
        try {
            channel.close();
        } catch (IOException ignored) {
            // The descriptor is released nevertheless.
        }
    }

    /** A channel notices an interrupt only in a blocking operation. */
    private static void checkInterrupt() throws InterruptedIOException {
        if (Thread.currentThread().isInterrupted()) {
            throw new InterruptedIOException("the thread was interrupted");
        }
    }

    /** Rounds up, because a timeout of 0 means no limit. */
    private static int millis(long nanos) {
        return (int) clamp(nanos / MILLISECOND + 1, 1, Integer.MAX_VALUE);
    }
}
