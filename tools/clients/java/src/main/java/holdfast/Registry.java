package holdfast;

import static holdfast.Clock.SECOND;
import static holdfast.Clock.clamp;
import static holdfast.Clock.now;

import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;

/** Tracks the locks, waiters and watches of a client, so that closing the client stops them. */
final class Registry {
    final Transport transport;
    final AtomicInteger acquisitions = new AtomicInteger();
    final Set<Watch> watches = ConcurrentHashMap.newKeySet();

    private final Set<Hold> holds = ConcurrentHashMap.newKeySet();
    private final Map<Long, WaitLease> waitLeases = new ConcurrentHashMap<>();
    private final AtomicBoolean ticking = new AtomicBoolean();

    Registry(Transport transport) {
        this.transport = transport;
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

    /** One timer serves all locks, so a lock that is released soon wakes no other thread. */
    private void scheduleTick() {
        if (!holds.isEmpty() && ticking.compareAndSet(false, true)) {
            transport.workers.after(Clock.TICK, () -> {
                ticking.set(false);
                scheduleTick();
                holds.forEach(Hold::tick);
            });
        }
    }

    void close() {
        transport.closing = true;
        holds.forEach(Hold::tick);
        watches.forEach(Watch::close);
        waitLeases.values().forEach(lease -> lease.wakeOthers(null, null));
        try {
            long end = now() + Call.ATTEMPT_MAX;
            while (acquisitions.get() > 0 && now() < end) { // The waiters need the connections to leave their queues.
                Thread.sleep(10);
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } finally {
            transport.close();
        }
    }
}
