package holdfast;

import java.util.ArrayList;
import java.util.EnumMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;

/** The daemon threads of a client. They start on demand and exit when idle. */
final class Workers {
    private static final int ATTEMPTS_MAX = 20;

    volatile ThreadFactory threads = Workers::newThread; // Tests replace it to make a thread start fail.

    private final Timer timer = new Timer(task -> threads.newThread(task));
    private final Map<Lane, ExecutorService> tasks = new EnumMap<>(Lane.class);
    // A task waits for its subtasks, so sharing a bounded pool with them could deadlock.
    private final Map<Lane, ExecutorService> subtasks = new EnumMap<>(Lane.class);

    static {
        // Loading a class needs memory, so the classes that recovery from a full heap uses are loaded in advance.
        isLocalFailure(new HoldfastException(""));
        LockSupport.parkNanos(0);
    }

    Workers() {
        for (Lane lane : Lane.values()) {
            tasks.put(lane, newPool(lane));
            subtasks.put(lane, newPool(lane));
        }
    }

    private ExecutorService newPool(Lane lane) {
        var pool = new ThreadPoolExecutor(lane.width(), lane.width(), 1, TimeUnit.SECONDS, new LinkedBlockingQueue<>(),
            task -> threads.newThread(task),
            (task, closed) -> task.run()); // The requests of a closed client fail immediately.
        pool.allowCoreThreadTimeOut(true);
        return pool;
    }

    private static Thread newThread(Runnable task) {
        var thread = new Thread(null, task, "holdfast", 0, false);
        thread.setDaemon(true);
        return thread;
    }

    /** Schedules a task that never blocks. It is retried if it throws. */
    Future<?> after(long delay, Runnable task) {
        return timer.schedule(delay, task);
    }

    /** Schedules a task that has no caller to report to. It survives a failed thread start and a local failure. */
    Future<?> after(long delay, Lane lane, Runnable task) {
        return after(delay, () -> run(lane, () -> retryLocalFailures(task)));
    }

    /** Throws if the task needs a new thread and the JVM cannot start one. */
    Future<?> run(Lane lane, Runnable task) {
        return tasks.get(lane).submit(task);
    }

    /**
     * Returns whether the JVM lacks memory or threads. If the heap is full, try-with-resources can wrap the error in an
     * IllegalArgumentException, because the JVM throws one instance repeatedly.
     */
    static boolean isShortage(Throwable failure) {
        return failure instanceof VirtualMachineError
            || !(failure instanceof HoldfastException) && failure.getCause() instanceof VirtualMachineError;
    }

    /** Returns whether the cause lies in this process, such as a full heap or a token supplier that has thrown. */
    static boolean isLocalFailure(Throwable failure) {
        return isShortage(failure) || failure instanceof HoldfastException e && e.status() == 0 && e.getCause() != null;
    }

    /** Waits on the same thread between attempts, because scheduling a retry would need memory. */
    static void retryLocalFailures(Runnable task) {
        for (int attempt = 1; ; attempt++) {
            try {
                task.run();
                return;
            } catch (RuntimeException | Error e) {
                // A shortage can last for any time, so its attempts have no limit.
                if (!isLocalFailure(e) || attempt >= ATTEMPTS_MAX && !isShortage(e)) {
                    throw e;
                }
            }
            LockSupport.parkNanos(Clock.TICK);
            if (Thread.currentThread().isInterrupted()) { // The task is cancelled, or the client is closed.
                return;
            }
        }
    }

    /** Processes the items concurrently and waits. A loss takes precedence over other failures. */
    <T> void each(Lane lane, List<T> items, Consumer<T> action) {
        if (items.size() == 1) {
            action.accept(items.get(0));
            return;
        }
        var results = new ArrayList<CompletableFuture<Void>>();
        for (T item : items) {
            results.add(CompletableFuture.runAsync(() -> action.accept(item), task -> runSubtask(lane, task)));
        }
        Throwable failure = null;
        for (var result : results) {
            try {
                result.join();
            } catch (CompletionException e) {
                if (failure == null || e.getCause() instanceof LockLostException) {
                    failure = e.getCause();
                }
            }
        }
        if (failure instanceof Error error) {
            throw error;
        } else if (failure != null) {
            throw failure instanceof RuntimeException e ? e : new CompletionException(failure);
        }
    }

    private void runSubtask(Lane lane, Runnable task) {
        try {
            subtasks.get(lane).execute(task);
        } catch (OutOfMemoryError e) { // The JVM cannot start a thread.
            task.run();
        }
    }

    void close() {
        timer.close();
        tasks.values().forEach(ExecutorService::shutdownNow);
        subtasks.values().forEach(ExecutorService::shutdown);
    }
}
