package holdfast;

import static holdfast.Clock.MILLISECOND;
import static holdfast.Clock.SECOND;
import static holdfast.Clock.now;

import java.io.IOException;
import java.net.InetAddress;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.locks.ReentrantLock;

/** The pool of connections to one host and port. */
final class Connections {
    static final int IDLE_COUNT_MAX = 64;
    static final long IDLE_TIME_MAX = 30 * SECOND; // Below the usual timeouts of NAT devices and load balancers.
    private static final long CONNECT_MIN = 250 * MILLISECOND; // A shorter attempt could fail for a healthy address.

    private final String host;
    private final int port;
    private final Trust trust;
    private final Addresses addresses;
    private final Workers workers;
    private final long idleTimeMax;
    private final ReentrantLock mutex = new ReentrantLock();
    // Guarded by mutex.
    private final Set<Link> open = new HashSet<>();
    private final Deque<Link> idle = new ArrayDeque<>(); // The most recently used is first, so that a surplus expires.
    private long generation;
    private long sweepAt;
    private volatile boolean closed;

    /** Uses no TLS if {@code trust} is null. */
    Connections(String host, int port, Trust trust, Addresses addresses, Workers workers, long idleTimeMax) {
        this.host = host;
        this.port = port;
        this.trust = trust;
        this.addresses = addresses;
        this.workers = workers;
        this.idleTimeMax = idleTimeMax;
    }

    /** Returns an idle connection that the peer has not closed, or null. The caller must release it. */
    Link reuse() {
        while (true) {
            Link link;
            mutex.lock();
            try {
                link = idle.pollFirst();
            } finally {
                mutex.unlock();
            }
            if (link == null
                    || now() - link.idleSince < idleTimeMax && addresses.contains(link.address) && link.isQuiet()) {
                return link;
            }
            remove(link);
        }
    }

    /** Connects to the first address that works, by the time {@code end}. The caller must release the result. */
    Link connect(long end) throws IOException, InterruptedException {
        checkOpen();
        List<InetAddress> candidates = addresses.resolve(end);
        for (int i = 0; ; i++) {
            boolean last = i == candidates.size() - 1;
            long time = now();
            // An address that drops packets must leave time for the others.
            long connectEnd = last ? end : Math.min(time + Math.max((end - time) / 2, CONNECT_MIN), end);
            try {
                return connect(candidates.get(i), connectEnd, end);
            } catch (IOException e) {
                if (closed || Thread.currentThread().isInterrupted()) {
                    throw e;
                }
                addresses.demote(candidates.get(i));
                if (last || now() >= end || Trust.isUntrusted(e)) {
                    throw e;
                }
            }
        }
    }

    private Link connect(InetAddress address, long connectEnd, long end) throws IOException {
        Link link = add(address);
        boolean connected = false;
        try {
            link.connect(port, connectEnd);
            if (trust != null) {
                link.startTls(trust.newEngine(host, port), end);
            }
            connected = true;
            return link;
        } finally {
            if (!connected) {
                remove(link);
            }
        }
    }

    private void checkOpen() throws IOException {
        if (closed) {
            throw new IOException("the client is closed");
        }
    }

    private Link add(InetAddress address) throws IOException {
        mutex.lock();
        try {
            checkOpen();
            var link = new Link(address, generation);
            open.add(link);
            return link;
        } finally {
            mutex.unlock();
        }
    }

    private void remove(Link link) {
        mutex.lock();
        try {
            open.remove(link);
            link.close();
        } finally {
            mutex.unlock();
        }
    }

    /** Keeps a connection for another request if its response is complete, and otherwise closes it. */
    void release(Link link) {
        long time = now();
        mutex.lock();
        try {
            if (closed || !link.isReusable() || link.generation != generation || idle.size() >= IDLE_COUNT_MAX) {
                remove(link);
                return;
            }
            link.idleSince = time;
            idle.addFirst(link);
        } finally {
            mutex.unlock();
        }
        sweep(time);
    }

    /**
     * Stops reusing the connections of the same generation as one that has failed. One URL can lead to several
     * gateways, and a retry must be able to reach another. With {@code avoid}, it tries the other addresses first.
     */
    void discard(Link failed, boolean avoid) {
        mutex.lock();
        try {
            if (failed.generation == generation) {
                generation++;
                idle.forEach(this::remove);
                idle.clear();
                if (avoid) {
                    addresses.demote(failed.address);
                }
            }
        } finally {
            mutex.unlock();
        }
    }

    /** Closes the connections that have been idle for too long, and sets a timer for the next one. */
    private void sweep(long time) {
        long due;
        mutex.lock();
        try {
            while (!idle.isEmpty() && time - idle.getLast().idleSince >= idleTimeMax) {
                remove(idle.removeLast());
            }
            if (idle.isEmpty() || time < sweepAt) {
                return;
            }
            due = idle.getLast().idleSince + idleTimeMax;
            sweepAt = due;
        } finally {
            mutex.unlock();
        }
        try {
            workers.after(due - time, () -> sweep(now()));
        } catch (OutOfMemoryError ignored) {
            // The timer's thread cannot start. The response must not be lost, and a later request sweeps again.
        }
    }

    /** Closes all connections, which also ends the requests in progress. */
    void close() {
        mutex.lock();
        try {
            closed = true;
            open.forEach(Link::close);
            open.clear();
            idle.clear();
        } finally {
            mutex.unlock();
        }
    }
}
