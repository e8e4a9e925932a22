package holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import java.util.concurrent.Semaphore;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.logging.Level;
import java.util.logging.Logger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Errors in the client's own process: threads that cannot start, a full heap, and callbacks that throw. */
class LocalFailureTest extends GatewayFixture {
    private static final LockOptions SHORT = LockOptions.defaults().ttl(Duration.ofSeconds(6));

    private final Logger logger = Logger.getLogger("holdfast");
    private final List<String> warnings = new CopyOnWriteArrayList<>();

    @AfterEach
    void restoreLogger() {
        logger.setFilter(null);
    }

    /** Records the warnings about this test's locks, with a logger that throws. */
    private void recordWarnings() {
        logger.setFilter(entry -> {
            if (entry.getLevel() == Level.WARNING && entry.getMessage().contains(name)) {
                warnings.add(entry.getMessage());
            }
            throw new IllegalStateException("injected");
        });
    }

    /** Makes the next thread starts fail, and returns the number of failures that remain. */
    private static AtomicInteger failThreadStarts(Lease lease, int count) {
        var remaining = new AtomicInteger(count);
        Workers workers = lease.hold.transport.workers;
        ThreadFactory real = workers.threads;
        workers.threads = task -> {
            if (remaining.getAndUpdate(left -> Math.max(left - 1, 0)) > 0) {
                throw new OutOfMemoryError("unable to create native thread");
            }
            return real.newThread(task);
        };
        return remaining;
    }

    /** Runs {@code hook} at the start of each request of a lane. */
    private static void beforeRequests(Lease lease, Lane lane, Runnable hook) {
        lease.hold.transport.limits.put(lane, new Semaphore(lane.width()) {
            private static final long serialVersionUID = 1;

            @Override
            public boolean tryAcquire(long timeout, TimeUnit unit) throws InterruptedException {
                hook.run();
                return super.tryAcquire(timeout, unit);
            }
        });
    }

    private static CountDownLatch failOneRequest(Lease lease, Lane lane) {
        var failed = new CountDownLatch(1);
        beforeRequests(lease, lane, () -> {
            if (failed.getCount() > 0) {
                failed.countDown();
                throw new OutOfMemoryError("Java heap space");
            }
        });
        return failed;
    }

    private void awaitRenewal(Lease lease) throws Exception {
        long deadline = lease.hold.deadline();
        await(() -> {
            lease.check();
            return lease.hold.deadline() > deadline;
        });
    }

    @Test
    void renewalSurvivesFailedThreadStartsAndALoggerThatThrows() throws Exception {
        recordWarnings();
        HeldLock lock = client.lock(name, SHORT);
        failThreadStarts(lock, 3);
        awaitRenewal(lock);
        await(() -> !warnings.isEmpty());
        assertEquals(1, warnings.size());
        assertTrue(warnings.get(0).contains("unable to create native thread"), warnings.get(0));
    }

    @Test
    void renewalOfASetSurvivesAFullHeap() throws Exception {
        LockSet locks = client.lockAll(List.of(name, name + "-2"), SHORT);
        var failed = failOneRequest(locks, Lane.RENEW_MEDIUM);
        awaitRenewal(locks);
        assertEquals(0, failed.getCount());
    }

    @Test
    void outageLogsFewWarningsForManyLocks() throws Exception {
        recordWarnings();
        HeldLock last = client.lock(name, LONG);
        beforeRequests(last, Lane.RENEW_SHORT, () -> {
            throw new UnavailableException("injected");
        });
        for (int i = 0; i < 4 * Warnings.PER_MINUTE; i++) {
            last = client.lock(name + "-" + i, LockOptions.defaults().ttl(Duration.ofSeconds(2)));
        }
        assertTrue(last.awaitLoss());
        await(() -> warnings.size() >= Warnings.PER_MINUTE);
        assertEquals(Warnings.PER_MINUTE, warnings.size());
    }

    @Test
    void lossIsReportedWithoutNewThreadsAndDespiteAnInterruptThatThrows() throws Exception {
        HeldLock lock = client.lock(name, LockOptions.defaults().ttl(Duration.ofSeconds(2)));
        failThreadStarts(lock, Integer.MAX_VALUE);
        lock.hold.interruptOnLoss(new Thread() {
            @Override
            public void interrupt() {
                throw new IllegalStateException("injected");
            }
        });
        lock.interruptOnLoss();
        assertThrows(InterruptedException.class, () -> Thread.sleep(HOUR.toMillis()));
        assertFalse(lock.isHeld());
    }

    @Test
    void waiterSurvivesAFailedThreadStartAndAFullHeap() throws Exception {
        HeldLock lock = client.lock(name, LONG);
        var failed = failOneRequest(lock, Lane.UNLIMITED);
        AtomicInteger remaining = failThreadStarts(lock, 2);
        var waiter = new Task<>(() -> client.lock(name, LONG.waitFor(HOUR)));
        await(() -> failed.getCount() == 0 || waiter.isDone());
        lock.release();
        assertTrue(waiter.get().isHeld());
        assertEquals(0, remaining.get());
    }

    @Test
    void setIsReleasedWithoutNewThreads() throws Exception {
        LockSet locks = client.lockAll(List.of(name, name + "-2"), LONG);
        failThreadStarts(locks, Integer.MAX_VALUE);
        locks.release();
        assertTrue(client.get(name).isEmpty() && client.get(name + "-2").isEmpty());
    }

    @Test
    void releaseContinuesInTheBackgroundAfterAFullHeap() throws Exception {
        HeldLock lock = client.lock(name, LONG);
        failOneRequest(lock, Lane.RELEASE);
        failThreadStarts(lock, 2);
        assertThrows(OutOfMemoryError.class, lock::release);
        await(() -> client.get(name).isEmpty());
    }

    @Test
    void releaseContinuesInTheBackgroundAfterTheTokenSupplierThrows() throws Exception {
        HeldLock lock = client.lock(name, LONG);
        var credentials = new Credentials(null, () -> {
            throw new IllegalStateException("injected");
        });
        var requests = new AtomicInteger();
        beforeRequests(lock, Lane.RELEASE, () -> {
            try {
                if (requests.incrementAndGet() < 3) {
                    credentials.header(lock.hold.transport.workers, Clock.FOREVER);
                }
            } catch (InterruptedException e) {
                throw new AssertionError(e);
            }
        });
        assertThrows(HoldfastException.class, lock::release);
        await(() -> client.get(name).isEmpty());
    }

    @Test
    void watchSurvivesAFullHeap() throws Exception {
        client.lock(name, LONG);
        var failures = new AtomicInteger();
        var credentials = new Credentials(null, () -> "token");
        var failing = new Transport(URL, credentials, new Trust(null), Clock.FOREVER);
        ThreadFactory real = failing.workers.threads;
        Thread test = Thread.currentThread();
        failing.workers.threads = task -> { // The watch's own thread starts another one for the token supplier.
            if (Thread.currentThread() != test && failures.getAndIncrement() == 0) {
                // This is how try-with-resources reports an error that it receives twice.
                throw new IllegalArgumentException("Self-suppression not permitted", new OutOfMemoryError());
            }
            return real.newThread(task);
        };
        var registry = new Registry(failing);
        try (var watch = new Watch(registry, name, false)) {
            assertTrue(watch.next().orElseThrow().locks().containsKey(name));
            assertTrue(failures.get() > 1);
        } finally {
            registry.close();
        }
    }

    @Test
    void closeLetsAReleaseInFlightFinish() throws Exception {
        HeldLock lock = client.lock(name, LONG);
        var began = new CountDownLatch(1);
        Thread closing = Thread.currentThread();
        beforeRequests(lock, Lane.RELEASE, () -> {
            began.countDown();
            while (closing.getState() != Thread.State.TIMED_WAITING && !lock.hold.transport.closed) {
                Thread.yield();
            }
        });
        var release = new Task<>(Executors.callable(lock::release));
        began.await();
        client.close();
        release.get();
        try (var other = connect(URL)) {
            assertTrue(other.get(name).isEmpty());
        }
    }
}
