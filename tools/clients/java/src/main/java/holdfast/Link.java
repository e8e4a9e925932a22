package holdfast;

import static holdfast.Clock.now;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.SocketTimeoutException;
import java.nio.ByteBuffer;
import javax.net.ssl.SSLEngine;

/** One HTTP/1.1 connection. One thread at a time uses it, but any thread may close it. */
final class Link {
    final InetAddress address;
    final long generation; // See Connections.discard.
    long idleSince;

    private final ByteBuffer buffer = ByteBuffer.allocate(TcpWire.READ_MAX);
    private final TcpWire socket = new TcpWire();
    private Wire wire = socket;
    private ResponseParser parser;
    private boolean sentAll;

    Link(InetAddress address, long generation) throws IOException {
        this.address = address;
        this.generation = generation;
    }

    void connect(int port, long end) throws IOException {
        socket.connect(new InetSocketAddress(address, port), end);
    }

    void startTls(SSLEngine engine, long end) throws IOException {
        var tls = new TlsWire(socket, engine);
        tls.handshake(end);
        wire = tls;
    }

    /** Sends a request, and returns the parser to which {@link #receive} passes the response. */
    ResponseParser send(byte[] request, long end) throws IOException {
        parser = new ResponseParser();
        sentAll = false;
        try {
            wire.write(ByteBuffer.wrap(request), end);
            sentAll = true;
        } catch (IOException e) {
            // A server can reject a large request and close before it has read all of it.
            if (!receive(0) || !parser.hasHead()) {
                throw e;
            }
        }
        return parser;
    }

    /** Parses more of the response. Returns false if nothing has arrived by the time {@code end}. */
    boolean receive(long end) throws IOException {
        int count = wire.read(buffer.clear(), end);
        if (count < 0) {
            parser.finish();
        }
        parser.feed(buffer.flip());
        return count != 0;
    }

    void requireResponse(long end) throws IOException {
        boolean inTime = true;
        while (inTime && !parser.isComplete()) {
            receive(end);
            inTime = now() < end;
        }
        if (!parser.isComplete()) {
            throw new SocketTimeoutException("the request timed out");
        }
    }

    boolean isReusable() {
        return sentAll && parser.isReusable();
    }

    /** Any input on an idle connection, such as a proxy's 408, means that the peer is closing it. */
    boolean isQuiet() {
        try {
            return wire.read(buffer.clear(), 0) == 0;
        } catch (IOException e) {
            return false;
        }
    }

    void close() {
        socket.close();
    }
}
