package holdfast;

import static holdfast.Clock.SECOND;
import static holdfast.Clock.clamp;
import static holdfast.Clock.now;

import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;

/** Tracks the locks, waiters and watches of a client, so that closing the client stops them. */
final class Registry {
    /** The time that close() gives another thread to begin its release, for example after an interrupt. */
    private static final long RELEASE_GRACE = SECOND / 4;

    final Transport transport;
    final Warnings warnings;
    final AtomicInteger acquisitions = new AtomicInteger();
    final AtomicInteger releases = new AtomicInteger();
    final Set<Watch> watches = ConcurrentHashMap.newKeySet();

    private final Set<Hold> holds = ConcurrentHashMap.newKeySet();
    private final Map<Long, WaitLease> waitLeases = new ConcurrentHashMap<>();
    private boolean ticking; // Guarded by this.
    private volatile boolean draining; // close() has begun, and only releases may start.

    Registry(Transport transport) {
        this.transport = transport;
        warnings = new Warnings(transport.workers);
    }

    void checkOpen(String action) {
        if (draining) {
            throw new IllegalStateException("cannot " + action + ": the client is closed");
        }
    }

    WaitLease waitLease(long lockTtl) {
        return waitLeases.compute(clamp(lockTtl / SECOND, 1, 30) * SECOND,
            (ttl, lease) -> lease == null || lease.isRetired() ? new WaitLease(transport, ttl) : lease);
    }

    void add(Hold hold) {
        holds.add(hold);
        scheduleTick();
    }

    void remove(Hold hold) {
        holds.remove(hold);
    }

    /**
     * One timer serves all locks, so a lock that is released soon wakes no other thread. It also ticks during
     * acquisitions and releases, so that its thread exists when they need to schedule a retry.
     */
    synchronized void scheduleTick() {
        if (!ticking && (!holds.isEmpty() || acquisitions.get() > 0 || releases.get() > 0)) {
            transport.workers.after(Clock.TICK, this::tick);
            ticking = true;
        }
    }

    /** If this throws, the timer calls it again. */
    private void tick() {
        holds.forEach(Hold::tick);
        synchronized (this) {
            ticking = false;
            scheduleTick();
        }
    }

    void close() {
        draining = true;
        boolean interrupted = Thread.interrupted(); // A shutdown often interrupts the thread that closes the client.
        try {
            long end = now() + Call.ATTEMPT_MAX;
            interrupted |= await(holds::isEmpty, now() + RELEASE_GRACE);
            interrupted |= await(() -> releases.get() == 0, end);
            transport.closing = true;
            holds.forEach(Hold::tick);
            watches.forEach(Watch::close);
            waitLeases.values().forEach(lease -> lease.wakeOthers(null, null));
            // The waiters need the connections to leave their queues.
            interrupted |= await(() -> acquisitions.get() == 0, end);
        } finally {
            transport.close();
            if (interrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    /** Waits for the condition until the time {@code end}, and returns whether an interrupt has cut the wait short. */
    private static boolean await(BooleanSupplier condition, long end) {
        try {
            while (!condition.getAsBoolean() && now() < end) {
                Thread.sleep(10);
            }
            return false;
        } catch (InterruptedException e) {
            return true;
        }
    }
}
