import holdfast.HeldLock;
import holdfast.HoldfastClient;
import holdfast.LockLostException;
import holdfast.LockOptions;
import java.time.Duration;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;

/**
 * A ShedLock provider that renews a lock until its task returns. It does not depend on the hosts' clocks.
 *
 * <p>The thread that acquired a lock is interrupted if the lock is lost, and at {@code lockAtMostFor}. Unlike other
 * providers, this one does not release the lock at {@code lockAtMostFor}, because the task may still be running.
 * {@code extend} replaces {@code lockAtMostFor}, and can lengthen but not shorten {@code lockAtLeastFor}.
 */
public final class HoldfastLockProvider implements ExtensibleLockProvider {
    private static final Duration AT_LEAST_MIN = Duration.ofMillis(100);

    private final HoldfastClient client;
    private final String directory;
    private final Duration ttl;

    /** Creates a provider whose locks are in the directory "shedlock" and have a TTL of 30 seconds. */
    public HoldfastLockProvider(HoldfastClient client) {
        this(client, "shedlock", Duration.ofSeconds(30));
    }

    /** Creates a provider whose locks are in {@code directory}. A killed task keeps its lock for up to {@code ttl}. */
    public HoldfastLockProvider(HoldfastClient client, String directory, Duration ttl) {
        this.client = Objects.requireNonNull(client);
        this.directory = Objects.requireNonNull(directory);
        this.ttl = Objects.requireNonNull(ttl);
    }

    /** Returns an empty result only if the lock is busy. An outage or a rejected request throws an exception. */
    @Override
    public Optional<SimpleLock> lock(LockConfiguration task) {
        String name = directory + "/" + HoldfastClient.key(task.getName());
        var defaults = LockOptions.defaults().ttl(ttl);
        var options = minimum(task.getLockAtLeastFor()).map(defaults::atLeast).orElse(defaults);
        try {
            return client.tryLock(name, options).map(lock -> {
                lock.interruptOnLoss();
                return new TaskLock(lock, Thread.currentThread(), task.getLockAtMostFor());
            });
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException("cannot acquire " + name + ": the thread was interrupted", e);
        }
    }

    /** Rounds a positive duration up to the shortest minimum hold time that the client accepts. */
    private static Optional<Duration> minimum(Duration atLeast) {
        if (atLeast.isZero() || atLeast.isNegative()) {
            return Optional.empty();
        }
        return Optional.of(atLeast.compareTo(AT_LEAST_MIN) < 0 ? AT_LEAST_MIN : atLeast);
    }

    /** A handle that is valid until it is unlocked or extended. Its monitor keeps interrupts from later tasks. */
    private static final class TaskLock implements SimpleLock {
        private final CompletableFuture<Void> timer = new CompletableFuture<>();
        private final HeldLock lock;
        private final Thread thread;
        private boolean valid = true;
        private volatile boolean overdue;

        TaskLock(HeldLock lock, Thread thread, Duration atMost) {
            this.lock = lock;
            this.thread = thread;
            timer.thenRun(this::interruptTask);
            timer.completeOnTimeout(null, TimeUnit.NANOSECONDS.convert(atMost), TimeUnit.NANOSECONDS);
        }

        @Override
        public void unlock() {
            invalidate();
            try {
                if (overdue) {
                    clearInterrupt();
                    lock.releaseFailed();
                } else {
                    lock.release();
                }
            } catch (LockLostException e) {
                clearInterrupt();
                throw e;
            }
        }

        /** After an empty result, this handle stays valid, because ShedLock still unlocks it. */
        @Override
        public Optional<SimpleLock> extend(Duration atMost, Duration atLeast) {
            checkValid();
            if (atMost.isNegative() || atMost.compareTo(atLeast) < 0) {
                throw new IllegalArgumentException("cannot extend " + lock.name()
                        + ": lockAtMostFor must not be negative or shorter than lockAtLeastFor");
            }
            if (overdue || !lock.isHeld()) {
                return Optional.empty();
            }
            try {
                minimum(atLeast).ifPresent(lock::extendAtLeast);
            } catch (LockLostException e) {
                return Optional.empty();
            }
            return replace(atMost);
        }

        private synchronized Optional<SimpleLock> replace(Duration atMost) {
            if (overdue) {
                return Optional.empty();
            }
            invalidate();
            return Optional.of(new TaskLock(lock, thread, atMost));
        }

        private synchronized void interruptTask() {
            if (valid) {
                overdue = true;
                thread.interrupt();
            }
        }

        private void clearInterrupt() {
            if (thread == Thread.currentThread()) {
                Thread.interrupted();
            }
        }

        private synchronized void invalidate() {
            checkValid();
            valid = false;
            timer.cancel(false);
        }

        private synchronized void checkValid() {
            if (!valid) {
                throw new IllegalStateException("cannot use this handle of " + lock.name()
                        + ": it was unlocked or extended; after extend, use the handle that it returns");
            }
        }
    }
}
