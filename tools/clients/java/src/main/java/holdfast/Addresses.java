package holdfast;

import static holdfast.Clock.SECOND;
import static holdfast.Clock.now;

import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/**
 * The addresses of a gateway's host. A lookup has no timeout and ignores interrupts, so it runs on its own thread, one
 * at a time. While lookups fail or hang, the last known addresses remain in use.
 */
final class Addresses {
    private static final long PATIENCE = SECOND; // How long a lookup may delay the use of known addresses.
    private static final long REFRESH_INTERVAL = 30 * SECOND;
    private static final Map<String, Addresses> BY_HOST = new ConcurrentHashMap<>();

    /** Looks up a host name. */
    interface Resolver {
        InetAddress[] resolve(String host) throws UnknownHostException;
    }

    private record Lookup(long started, CountDownLatch done) { }

    private final String host;
    private final boolean literal;
    private final Resolver resolver;
    private volatile List<InetAddress> known = List.of(); // In the order in which to try them.
    private volatile Lookup lookup;
    private volatile Throwable failure;

    Addresses(String host, Resolver resolver) {
        this.host = host;
        this.resolver = resolver;
        literal = isLiteral(host);
    }

    /** The clients of a process share the addresses, so one that is created during a DNS outage also works. */
    static Addresses of(String host) {
        return BY_HOST.computeIfAbsent(host, key -> new Addresses(key, InetAddress::getAllByName));
    }

    static boolean isLiteral(String host) {
        return host.contains(":") || host.matches("\\d+(\\.\\d+){3}");
    }

    /** Returns the addresses for a new connection, by the time {@code end}. */
    List<InetAddress> resolve(long end) throws IOException, InterruptedException {
        if (literal) {
            return List.of(resolver.resolve(host));
        }
        Lookup current = start();
        long time = now();
        long wait = known.isEmpty() ? end - time : Math.min((end - time) / 2, current.started + PATIENCE - time);
        boolean finished = current.done.await(wait, TimeUnit.NANOSECONDS);
        if (known.isEmpty()) {
            throw new UnknownHostException(
                "DNS lookup of " + host + (finished ? " failed: " + failure.getMessage() : " timed out"));
        }
        return known;
    }

    /** Starts a lookup in the background, unless there was one recently. */
    void refresh(long time) {
        if (!literal && (lookup == null || time - lookup.started > REFRESH_INTERVAL)) {
            start();
        }
    }

    /** Returns false if the name has moved away from the address of an open connection. */
    boolean contains(InetAddress address) {
        return literal || known.contains(address);
    }

    /** Makes new connections try the other addresses first. */
    synchronized void demote(InetAddress address) {
        var order = new ArrayList<>(known);
        if (order.remove(address)) {
            order.add(address);
            known = List.copyOf(order);
        }
    }

    private synchronized Lookup start() {
        if (lookup == null || lookup.done.getCount() == 0) {
            var done = new CountDownLatch(1);
            var thread = new Thread(null, () -> run(done), "holdfast", 0, false);
            thread.setDaemon(true);
            lookup = new Lookup(now(), done);
            try {
                thread.start();
            } catch (OutOfMemoryError e) { // At the limit on threads, the known addresses still work.
                failure = e;
                done.countDown();
            }
        }
        return lookup;
    }

    private void run(CountDownLatch done) {
        try {
            update(List.of(resolver.resolve(host)));
        } catch (UnknownHostException | RuntimeException | Error e) {
            failure = e;
        } finally {
            done.countDown();
        }
    }

    /** Keeps the order of the addresses that remain, so that one that has failed is still tried last. */
    private synchronized void update(List<InetAddress> found) {
        var order = new ArrayList<>(known);
        order.retainAll(found);
        found.stream().distinct().filter(address -> !known.contains(address)).forEach(order::add);
        known = List.copyOf(order);
    }
}
