package holdfast;

import static holdfast.Clock.MILLISECOND;
import static holdfast.Clock.SECOND;

import java.util.List;
import java.util.TreeMap;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/**
 * Runs short tasks after a delay, and retries a task that throws. Its thread exits only when it is idle. The thread of
 * a ScheduledThreadPoolExecutor can die of an OutOfMemoryError, which would stop all renewals.
 */
final class Timer {
    private static final long RETRY_PAUSE = 50 * MILLISECOND;

    private final ThreadFactory threads;
    private final long origin = System.nanoTime();
    // Guarded by this.
    private final TreeMap<Long, Task> queue = new TreeMap<>(); // By due time.
    private boolean running;
    private boolean closed;

    private final class Task extends FutureTask<Void> {
        private final Runnable action;
        private Long due;

        Task(Runnable action) {
            super(action, null);
            this.action = action;
        }

        @Override
        protected void done() {
            remove(this);
        }

        void attempt() {
            try {
                action.run();
                set(null);
            } catch (RuntimeException | Error e) {
                enqueue(this, RETRY_PAUSE);
            }
        }
    }

    Timer(ThreadFactory threads) {
        this.threads = threads;
    }

    /** Throws, and schedules nothing, if the timer has no thread and cannot start one. */
    synchronized Future<?> schedule(long delay, Runnable action) {
        var task = new Task(action);
        if (!running && !closed) {
            threads.newThread(this::run).start();
            running = true;
        }
        enqueue(task, delay);
        return task;
    }

    /** A task leaves its old place only once it has a new one, so a failed allocation cannot lose it. */
    private synchronized void enqueue(Task task, long delay) {
        if (closed || task.isDone()) {
            return;
        }
        Long due = elapsed() + Math.max(delay, 0);
        while (queue.putIfAbsent(due, task) != null) {
            due++;
        }
        remove(task);
        task.due = due;
        if (queue.firstKey().equals(due)) {
            notifyAll();
        }
    }

    private synchronized void remove(Task task) {
        if (task.due != null) {
            queue.remove(task.due, task);
        }
    }

    private long elapsed() {
        return System.nanoTime() - origin;
    }

    private void run() {
        while (true) {
            try {
                Task task = awaitDue();
                if (task == null) {
                    return;
                }
                task.attempt();
            } catch (InterruptedException | RuntimeException | Error e) {
                LockSupport.parkNanos(RETRY_PAUSE);
            }
        }
    }

    /** Returns the next task without removing it, or null if the thread must exit. */
    private synchronized Task awaitDue() throws InterruptedException {
        long idleEnd = elapsed() + SECOND;
        while (!closed && (!queue.isEmpty() || elapsed() < idleEnd)) {
            long left = (queue.isEmpty() ? idleEnd : queue.firstKey()) - elapsed();
            if (left <= 0 && !queue.isEmpty()) {
                return queue.get(queue.firstKey());
            }
            TimeUnit.NANOSECONDS.timedWait(this, left);
        }
        running = false;
        return null;
    }

    /** Runs the remaining tasks immediately, because a response in flight must not lose its timeout. */
    void close() {
        List<Task> remaining;
        synchronized (this) {
            closed = true;
            remaining = List.copyOf(queue.values());
            notifyAll();
        }
        remaining.forEach(Task::run);
    }
}
