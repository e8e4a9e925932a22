package holdfast;

import static holdfast.Clock.FOREVER;
import static holdfast.Clock.now;

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;

/**
 * A reentrant {@link Lock} with a fencing token. Threads of all processes wait in one queue. The instances that one
 * client returns for a name share each thread's hold count.
 *
 * <p>In an outage, {@code tryLock} throws {@link UnavailableException}, and {@code lock} continues to wait.
 *
 * <p>After a loss, a nested acquire throws {@link LockLostException} and leaves the hold count unchanged. The thread
 * can acquire the lock again once it has given up each hold, either by {@link #unlock} or by receiving false from
 * {@link #isHeldByCurrentThread}, as in {@code if (lock.isHeldByCurrentThread()) lock.unlock()}. If it has received
 * false for only some of its holds, one acquire throws, and the next one requests a new grant.
 */
public final class FencedLock implements Lock {
    /** Orders an unlock before the next lock in the Java memory model, which network traffic does not. */
    private static final AtomicLong FENCE = new AtomicLong();

    private final HoldfastClient client;
    private final String name;
    private final LockOptions options;

    /** One thread's hold of one name. */
    static final class Entry {
        private final HeldLock lock;
        private long count = 1;
        private long skippedUnlocks; // How often isHeldByCurrentThread has returned false.

        Entry(HeldLock lock) {
            this.lock = lock;
        }
    }

    FencedLock(HoldfastClient client, String name, LockOptions options) {
        if (options.wait > 0) {
            throw new IllegalArgumentException("invalid option waitFor for asLock: pass the limit to tryLock");
        }
        this.client = client;
        this.name = Names.check(name);
        this.options = options;
    }

    /** Waits without a limit. An interrupt moves the thread to the back of the queue, and its status stays set. */
    @Override
    public void lock() {
        acquireUninterruptibly(FOREVER);
    }

    /** Waits without a limit. An interrupt removes the thread from the queue. */
    @Override
    public void lockInterruptibly() throws InterruptedException {
        acquire(FOREVER);
    }

    /** Acquires the lock if it is available now. */
    @Override
    public boolean tryLock() {
        try {
            acquireUninterruptibly(0);
            return true;
        } catch (LockBusyException e) {
            return false;
        }
    }

    /** Acquires the lock if it becomes available within the time. */
    @Override
    public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
        try {
            acquire(Math.max(unit.toNanos(time), 0));
            return true;
        } catch (LockBusyException e) {
            return false;
        }
    }

    /**
     * Decrements the hold count, even after a loss, and releases the lock at zero.
     *
     * @throws LockLostException if the lock is lost
     * @throws IllegalMonitorStateException if the thread has not acquired the lock
     */
    @Override
    public void unlock() {
        Entry entry = entry();
        if (--entry.count > 0) {
            entry.lock.check();
        } else {
            client.entries.remove(key());
            FENCE.incrementAndGet();
            entry.lock.release();
            entry.lock.release.reportLoss(); // A failed acquire may have released the lost lock already.
        }
    }

    /** Throws {@link UnsupportedOperationException}. */
    @Override
    public Condition newCondition() {
        throw new UnsupportedOperationException("a Holdfast lock has no conditions: use HoldfastClient.watch");
    }

    /** Returns the thread's fencing token, or throws {@link IllegalMonitorStateException} if it has none. */
    public long token() {
        return held().token();
    }

    /** Returns the thread's hold, to observe a loss, or throws {@link IllegalMonitorStateException} if it has none. */
    public HeldLock held() {
        return entry().lock;
    }

    /** Returns whether the thread has acquired the lock and has neither released nor lost it. */
    public boolean isHeldByCurrentThread() {
        Entry entry = client.entries.get(key());
        boolean held = entry != null && entry.lock.isHeld();
        if (entry != null && !held) {
            entry.skippedUnlocks++;
        }
        return held;
    }

    /** Returns the name, and the calling thread's hold if it has one. */
    @Override
    public String toString() {
        Entry entry = client.entries.get(key());
        return "FencedLock[name=" + name + (entry == null ? "" : ", count=" + entry.count + ", " + entry.lock) + "]";
    }

    private Map.Entry<Thread, String> key() {
        return Map.entry(Thread.currentThread(), name);
    }

    private Entry entry() {
        Entry entry = client.entries.get(key());
        if (entry == null) {
            throw new IllegalMonitorStateException("the current thread does not hold the lock \"" + name + "\"");
        }
        return entry;
    }

    private void acquire(long wait) throws InterruptedException {
        if (Thread.interrupted()) {
            throw new InterruptedException("cannot acquire \"" + name + "\": the thread was interrupted");
        }
        Entry entry = client.entries.get(key());
        if (entry == null || entry.skippedUnlocks >= entry.count) {
            long rest = entry == null ? wait : releaseLost(entry, wait);
            client.entries.put(key(), new Entry(client.lock(name, options.waitFor(Duration.ofNanos(rest)))));
            FENCE.incrementAndGet();
            return;
        }
        if (entry.skippedUnlocks > 0) { // The thread may use one guard for all of its holds.
            entry.skippedUnlocks = entry.count;
        }
        LockOptions first = entry.lock.hold.options;
        if (first.shared != options.shared || first.limit != options.limit) {
            throw new IllegalStateException(
                "cannot acquire \"" + name + "\": the thread holds it in another mode: unlock it first");
        }
        entry.lock.check();
        entry.count++;
    }

    /** The cluster may still have the lost lock, which would block the thread. Returns the rest of the wait. */
    private static long releaseLost(Entry entry, long wait) {
        long began = now();
        FENCE.incrementAndGet();
        try {
            entry.lock.release();
        } catch (HoldfastException ignored) {
            // The thread already knows of the loss.
        }
        return wait == 0 ? 0 : Math.max(wait - (now() - began), 1);
    }

    private void acquireUninterruptibly(long wait) {
        boolean interrupted = false;
        try {
            while (true) {
                try {
                    acquire(wait);
                    return;
                } catch (InterruptedException e) {
                    interrupted = true;
                }
            }
        } finally {
            if (interrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }
}
