import holdfast.HeldLock;
import holdfast.HoldfastClient;
import holdfast.LockLostException;
import holdfast.LockOptions;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;

/**
 * A ShedLock provider that renews a lock until its task returns. Exclusion does not depend on the hosts' clocks.
 *
 * <p>ShedLock does not pass a task's schedule, so declare it with {@link #withPeriod}. Otherwise a host that was paused
 * for longer than {@code lockAtLeastFor} repeats the run that it has missed.
 *
 * <p>Unlike other providers, this one keeps the lock at {@code lockAtMostFor}, because the task may still be running,
 * and logs a warning. Always unlock, and use {@code lockAtLeastFor} to keep a lock for a fixed time. {@code extend}
 * replaces {@code lockAtMostFor}, and can lengthen but not shorten {@code lockAtLeastFor}.
 *
 * <p>ShedLock does not tell a provider which thread works under a lock, so choose {@link #interrupting} or {@link
 * #nonInterrupting}. With either, after a loss, {@code extend} returns an empty result, and {@code unlock} throws
 * {@link LockLostException}.
 *
 * <p>In Spring, declare the client with {@code @Bean(destroyMethod = "")}. Otherwise Spring can close the client, and
 * thereby end its locks, while the scheduler still waits for running tasks.
 */
public final class HoldfastLockProvider implements ExtensibleLockProvider {
    private static final System.Logger LOG = System.getLogger(HoldfastLockProvider.class.getName());
    private static final Duration AT_LEAST_MIN = Duration.ofMillis(100);
    private static final Duration DEFAULT_TTL = Duration.ofSeconds(30);

    private final HoldfastClient client;
    private final String directory;
    private final Duration ttl;
    private final Interrupts interrupts;
    private final Map<String, LockOptions> periodic; // By the name of the task.

    private enum Interrupts { NEVER, ON_LOSS, ON_LOSS_OR_OVERDUE }

    private HoldfastLockProvider(HoldfastClient client, String directory, Duration ttl, Interrupts interrupts,
            Map<String, LockOptions> periodic) {
        if (Objects.requireNonNull(directory, "directory").isBlank()) {
            throw new IllegalArgumentException(
                    "cannot create the lock provider: the directory is empty; pass the name of your service");
        }
        this.client = Objects.requireNonNull(client, "client");
        this.directory = directory;
        this.ttl = Objects.requireNonNull(ttl, "ttl");
        this.interrupts = interrupts;
        this.periodic = periodic;
    }

    /**
     * Creates a provider that interrupts the thread that acquired a lock if that lock is lost. Use it with {@code
     * SchedulerLock} annotations and {@code LockingTaskExecutor}, which lock, run the task and unlock on one thread.
     * Give each service its own {@code directory}, because tasks with the same name in it exclude each other.
     */
    public static HoldfastLockProvider interrupting(HoldfastClient client, String directory) {
        return new HoldfastLockProvider(client, directory, DEFAULT_TTL, Interrupts.ON_LOSS, Map.of());
    }

    /**
     * Creates a provider that interrupts no thread. Use it in code that passes a lock to another thread, where an
     * interrupt would abort unrelated work. Both kinds of provider exclude each other in the same {@code directory}.
     */
    public static HoldfastLockProvider nonInterrupting(HoldfastClient client, String directory) {
        return new HoldfastLockProvider(client, directory, DEFAULT_TTL, Interrupts.NEVER, Map.of());
    }

    /** Returns a provider with which a killed task keeps its lock for up to {@code time}, instead of 30 seconds. */
    public HoldfastLockProvider withTtl(Duration time) {
        return new HoldfastLockProvider(client, directory, time, interrupts, periodic);
    }

    /** Returns a provider that runs the named task at most once in each period. See {@link LockOptions#every}. */
    public HoldfastLockProvider withPeriod(String task, Duration every, Duration offset) {
        var tasks = new HashMap<>(periodic);
        tasks.put(task, LockOptions.defaults().every(every, offset));
        return new HoldfastLockProvider(client, directory, ttl, interrupts, tasks);
    }

    /**
     * Returns a provider that also interrupts a task at {@code lockAtMostFor}. The task keeps its lock until it
     * returns. An interrupt aborts a write to a {@code FileChannel}, but may not end a read from a {@code Socket}.
     */
    public HoldfastLockProvider withInterruptAtMostFor() {
        if (interrupts == Interrupts.NEVER) {
            throw new IllegalStateException("cannot interrupt tasks at lockAtMostFor: the provider for " + directory
                    + " interrupts no thread; create it with HoldfastLockProvider.interrupting");
        }
        return new HoldfastLockProvider(client, directory, ttl, Interrupts.ON_LOSS_OR_OVERDUE, periodic);
    }

    /** Returns an empty result only if the lock is busy. Errors are the client's exceptions, not LockException. */
    @Override
    public Optional<SimpleLock> lock(LockConfiguration task) {
        String name = directory + "/" + HoldfastClient.key(task.getName());
        var defaults = periodic.getOrDefault(task.getName(), LockOptions.defaults()).ttl(ttl);
        var options = minimum(task.getLockAtLeastFor()).map(defaults::atLeast).orElse(defaults);
        Thread thread = interrupts == Interrupts.NEVER ? null : Thread.currentThread();
        try {
            return client.tryLock(name, options).map(lock -> start(lock, thread, task.getLockAtMostFor()));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException("cannot acquire " + name + ": the thread was interrupted", e);
        }
    }

    private SimpleLock start(HeldLock lock, Thread thread, Duration atMost) {
        try {
            var handle = new TaskLock(lock, thread, atMost);
            if (thread != null) {
                lock.interruptOnLoss();
            }
            return handle;
        } catch (RuntimeException | Error e) { // If the timer's thread cannot start, the caller has nothing to unlock.
            lock.releaseFailed();
            throw e;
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
    private final class TaskLock implements SimpleLock {
        private final CompletableFuture<Void> timer = new CompletableFuture<>();
        private final HeldLock lock;
        private final Thread thread; // The thread that runs the task, or null if no thread is interrupted.
        private boolean valid = true;
        private volatile boolean interrupted;

        TaskLock(HeldLock lock, Thread thread, Duration atMost) {
            this.lock = lock;
            this.thread = thread;
            timer.thenRun(() -> reportOverdue(atMost));
            timer.completeOnTimeout(null, TimeUnit.NANOSECONDS.convert(atMost), TimeUnit.NANOSECONDS);
        }

        @Override
        public void unlock() {
            invalidate();
            try {
                if (interrupted) {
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
            if (interrupted || !lock.isHeld()) {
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
            if (interrupted) {
                return Optional.empty();
            }
            checkValid();
            var next = new TaskLock(lock, thread, atMost);
            invalidate();
            return Optional.of(next);
        }

        private void reportOverdue(Duration atMost) {
            synchronized (this) {
                if (!valid || !lock.isHeld()) {
                    return;
                }
                if (interrupts == Interrupts.ON_LOSS_OR_OVERDUE) {
                    interrupted = true;
                    thread.interrupt();
                }
            }
            LOG.log(Level.WARNING, "the task with the lock " + lock.name() + " has exceeded lockAtMostFor (" + atMost
                    + ")" + (interrupted ? " and was interrupted" : "")
                    + ": it keeps the lock until it returns; if it hangs, restart this process");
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
