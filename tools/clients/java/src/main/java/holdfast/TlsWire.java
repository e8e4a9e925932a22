package holdfast;

import static holdfast.Clock.now;

import java.io.EOFException;
import java.io.IOException;
import java.net.SocketTimeoutException;
import java.nio.ByteBuffer;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLEngineResult.HandshakeStatus;
import javax.net.ssl.SSLEngineResult.Status;
import javax.net.ssl.SSLException;

/** TLS over another wire. An SSLSocket would restart its timeout for each byte of a record that arrives slowly. */
final class TlsWire implements Wire {
    private static final int BUFFER_MAX = 128 << 10; // Well above the largest TLS record.

    private final Wire wire;
    private final SSLEngine engine;
    // The content of each buffer lies before its position.
    private ByteBuffer incoming;
    private ByteBuffer outgoing;
    private ByteBuffer plain;

    TlsWire(Wire wire, SSLEngine engine) {
        this.wire = wire;
        this.engine = engine;
        incoming = ByteBuffer.allocate(engine.getSession().getPacketBufferSize());
        outgoing = ByteBuffer.allocate(engine.getSession().getPacketBufferSize());
        plain = ByteBuffer.allocate(engine.getSession().getApplicationBufferSize());
    }

    void handshake(long end) throws IOException {
        engine.beginHandshake();
        respond(end);
        while (engine.getHandshakeStatus() != HandshakeStatus.NOT_HANDSHAKING) {
            int progress = advance(end);
            if (progress < 0) {
                throw new EOFException("the connection was closed during the TLS handshake");
            } else if (progress == 0 || now() >= end) {
                throw new SocketTimeoutException("the TLS handshake timed out");
            }
        }
    }

    @Override
    public int read(ByteBuffer target, long end) throws IOException {
        // After the time limit, this finishes a record that has arrived, but follows no endless series of empty ones.
        int lateSteps = BUFFER_MAX / TcpWire.READ_MAX;
        while (plain.position() == 0) {
            int progress = now() >= end && lateSteps-- == 0 ? 0 : advance(end);
            if (progress <= 0) {
                return progress;
            }
        }
        int count = Math.min(plain.position(), target.remaining());
        target.put(plain.array(), 0, count);
        plain.flip().position(count).compact();
        return count;
    }

    @Override
    public void write(ByteBuffer source, long end) throws IOException {
        while (source.hasRemaining()) {
            int before = source.position();
            wrap(source, end);
            // The peer can start a handshake at any time, and the engine may accept no data until it is complete.
            if (source.position() == before && (now() >= end || !respond(end) && advance(end) <= 0)) {
                throw new SocketTimeoutException("sending the request timed out");
            }
        }
    }

    /** Decrypts one record or reads more input. Returns 0 after a timeout, -1 after a close, and otherwise more. */
    private int advance(long end) throws IOException {
        Status status = Status.BUFFER_UNDERFLOW;
        if (incoming.position() > 0) {
            status = engine.unwrap(incoming.flip(), plain).getStatus();
            incoming.compact();
        }
        switch (status) {
            case CLOSED:
                return -1;
            case BUFFER_UNDERFLOW:
                incoming = incoming.hasRemaining() ? incoming : grow(incoming);
                return wire.read(incoming, end);
            case BUFFER_OVERFLOW:
                plain = grow(plain);
                return 1;
            default:
                respond(end);
                return 1;
        }
    }

    /** Does the steps of a handshake or key update that need no input, and returns whether there were any. */
    private boolean respond(long end) throws IOException {
        for (boolean worked = false; ; worked = true) {
            switch (engine.getHandshakeStatus()) {
                case NEED_TASK -> engine.getDelegatedTask().run();
                case NEED_WRAP -> wrap(ByteBuffer.allocate(0), end);
                default -> {
                    return worked;
                }
            }
        }
    }

    private void wrap(ByteBuffer source, long end) throws IOException {
        Status status = engine.wrap(source, outgoing.clear()).getStatus();
        while (status == Status.BUFFER_OVERFLOW) {
            outgoing = grow(outgoing);
            status = engine.wrap(source, outgoing).getStatus();
        }
        wire.write(outgoing.flip(), end);
        if (status == Status.CLOSED) {
            throw new EOFException("the TLS connection is closed");
        }
    }

    private static ByteBuffer grow(ByteBuffer buffer) throws SSLException {
        if (buffer.capacity() >= BUFFER_MAX) {
            throw new SSLException("a TLS record exceeds 128 KiB");
        }
        return ByteBuffer.allocate(2 * buffer.capacity()).put(buffer.flip());
    }
}
