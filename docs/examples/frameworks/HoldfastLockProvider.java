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
import java.util.regex.Pattern;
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
 * <p>A task that runs through {@code @SchedulerLock} or {@code DefaultLockingTaskExecutor} is interrupted if it loses
 * its lock. Other code that calls {@link #lock}, including your own wrapper of this provider, is never interrupted,
 * because it may pass the lock to another thread and continue with unrelated work. After a loss, {@code extend} returns
 * an empty result, and {@code unlock} throws {@link LockLostException}.
 *
 * <p>In Spring, declare the client with {@code @Bean(destroyMethod = "")}. Otherwise Spring can close the client, and
 * thereby end its locks, while the scheduler still waits for running tasks.
 */
public final class HoldfastLockProvider implements ExtensibleLockProvider {
    private static final System.Logger LOG = System.getLogger(HoldfastLockProvider.class.getName());
    private static final Duration AT_LEAST_MIN = Duration.ofMillis(100);
    private static final String EXECUTOR = "net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor";
    /** ShedLock's wrappers and Spring's proxies, which forward both lock and unlock on the calling thread. */
    private static final Pattern FORWARDERS = Pattern.compile(
            "(net\\.javacrumbs\\.shedlock\\.(support|util)|org\\.springframework\\.aop|jdk\\.proxy\\d+)\\..*");

    private final HoldfastClient client;
    private final String directory;
    private final Duration ttl;
    private final boolean interruptOverdue;
    private final Map<String, LockOptions> periodic; // By the name of the task.

    /**
     * Creates a provider whose locks are in {@code directory} and have a TTL of 30 seconds. Give each service its own
     * directory, because tasks with the same name in one directory exclude each other.
     */
    public HoldfastLockProvider(HoldfastClient client, String directory) {
        this(client, directory, Duration.ofSeconds(30));
    }

    /** Creates a provider whose locks are in {@code directory}. A killed task keeps its lock for up to {@code ttl}. */
    public HoldfastLockProvider(HoldfastClient client, String directory, Duration ttl) {
        this(client, directory, ttl, false, Map.of());
    }

    private HoldfastLockProvider(HoldfastClient client, String directory, Duration ttl, boolean interruptOverdue,
            Map<String, LockOptions> periodic) {
        if (Objects.requireNonNull(directory, "directory").isBlank()) {
            throw new IllegalArgumentException(
                    "cannot create the lock provider: the directory is empty; pass the name of your service");
        }
        this.client = Objects.requireNonNull(client, "client");
        this.directory = directory;
        this.ttl = Objects.requireNonNull(ttl, "ttl");
        this.interruptOverdue = interruptOverdue;
        this.periodic = periodic;
    }

    /** Returns a provider that runs the named task at most once in each period. See {@link LockOptions#every}. */
    public HoldfastLockProvider withPeriod(String task, Duration every, Duration offset) {
        var tasks = new HashMap<>(periodic);
        tasks.put(task, LockOptions.defaults().every(every, offset));
        return new HoldfastLockProvider(client, directory, ttl, interruptOverdue, tasks);
    }

    /**
     * Returns a provider that also interrupts a task at {@code lockAtMostFor}. The task keeps its lock until it
     * returns. An interrupt aborts a write to a {@code FileChannel}, but may not end a read from a {@code Socket}.
     */
    public HoldfastLockProvider withInterruptAtMostFor() {
        return new HoldfastLockProvider(client, directory, ttl, true, periodic);
    }

    /** Returns an empty result only if the lock is busy. Errors are the client's exceptions, not LockException. */
    @Override
    public Optional<SimpleLock> lock(LockConfiguration task) {
        String name = directory + "/" + HoldfastClient.key(task.getName());
        var defaults = periodic.getOrDefault(task.getName(), LockOptions.defaults()).ttl(ttl);
        var options = minimum(task.getLockAtLeastFor()).map(defaults::atLeast).orElse(defaults);
        Thread thread = isCalledByExecutor() ? Thread.currentThread() : null;
        try {
            return client.tryLock(name, options).map(lock -> start(lock, thread, task.getLockAtMostFor()));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException("cannot acquire " + name + ": the thread was interrupted", e);
        }
    }

    /** Only ShedLock's executor guarantees that the calling thread does nothing but run the task until it unlocks. */
    private static boolean isCalledByExecutor() {
        return StackWalker.getInstance().walk(frames -> frames.map(StackWalker.StackFrame::getClassName)
                .dropWhile(name -> name.equals(HoldfastLockProvider.class.getName()))
                .dropWhile(FORWARDERS.asMatchPredicate())
                .limit(1).anyMatch(EXECUTOR::equals));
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
        private final Thread thread; // The thread that runs the task, or null if it is unknown.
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
                if (interruptOverdue && thread != null) {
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
