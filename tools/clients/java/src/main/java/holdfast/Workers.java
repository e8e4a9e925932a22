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
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/** The daemon threads of a client. They start on demand and exit when idle. */
final class Workers {
    private final ScheduledThreadPoolExecutor timer = new ScheduledThreadPoolExecutor(1, Workers::newThread);
    private final Map<Lane, ExecutorService> tasks = new EnumMap<>(Lane.class);
    // A task waits for its subtasks, so sharing a bounded pool with them could deadlock.
    private final Map<Lane, ExecutorService> subtasks = new EnumMap<>(Lane.class);

    Workers() {
        timer.setRemoveOnCancelPolicy(true);
        timer.setRejectedExecutionHandler(new ThreadPoolExecutor.DiscardPolicy());
        timer.setKeepAliveTime(1, TimeUnit.SECONDS);
        timer.allowCoreThreadTimeOut(true);
        for (Lane lane : Lane.values()) {
            tasks.put(lane, newPool(lane));
            subtasks.put(lane, newPool(lane));
        }
    }

    private static ExecutorService newPool(Lane lane) {
        var pool = new ThreadPoolExecutor(lane.width(), lane.width(), 1, TimeUnit.SECONDS, new LinkedBlockingQueue<>(),
            Workers::newThread, (task, closed) -> task.run()); // The requests of a closed client fail immediately.
        pool.allowCoreThreadTimeOut(true);
        return pool;
    }

    private static Thread newThread(Runnable task) {
        var thread = new Thread(null, task, "holdfast", 0, false);
        thread.setDaemon(true);
        return thread;
    }

    /** Schedules a task that never blocks. */
    Future<?> after(long delay, Runnable task) {
        return timer.schedule(task, delay, TimeUnit.NANOSECONDS);
    }

    Future<?> after(long delay, Lane lane, Runnable task) {
        return after(delay, () -> run(lane, task));
    }

    Future<?> run(Lane lane, Runnable task) {
        return tasks.get(lane).submit(task);
    }

    /** Processes the items concurrently and waits. A loss takes precedence over other failures. */
    <T> void each(Lane lane, List<T> items, Consumer<T> action) {
        if (items.size() == 1) {
            action.accept(items.get(0));
            return;
        }
        var results = new ArrayList<CompletableFuture<Void>>();
        for (T item : items) {
            results.add(CompletableFuture.runAsync(() -> action.accept(item), subtasks.get(lane)));
        }
        RuntimeException failure = null;
        for (var result : results) {
            try {
                result.join();
            } catch (CompletionException e) {
                if (failure == null || e.getCause() instanceof LockLostException) {
                    failure = e.getCause() instanceof RuntimeException cause ? cause : e;
                }
            }
        }
        if (failure != null) {
            throw failure;
        }
    }

    void close() {
        timer.getQueue().forEach(Runnable::run); // A response in flight must not lose its timeout.
        timer.shutdownNow();
        tasks.values().forEach(ExecutorService::shutdownNow);
        subtasks.values().forEach(ExecutorService::shutdown);
    }
}
