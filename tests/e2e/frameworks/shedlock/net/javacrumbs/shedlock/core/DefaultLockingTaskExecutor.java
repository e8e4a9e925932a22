package net.javacrumbs.shedlock.core;

/** A test double for the class through which ShedLock runs each task that has {@code @SchedulerLock}. */
public final class DefaultLockingTaskExecutor {
    private final LockProvider provider;

    /** Creates an executor that takes its locks from the provider. */
    public DefaultLockingTaskExecutor(LockProvider provider) {
        this.provider = provider;
    }

    /** Locks, runs the task and unlocks, all on the calling thread. Skips the task if the lock is busy. */
    public void executeWithLock(Runnable task, LockConfiguration configuration) {
        SimpleLock lock = provider.lock(configuration).orElse(null);
        if (lock == null) {
            return;
        }
        LockExtender.HANDLES.get().push(lock);
        try {
            task.run();
        } finally {
            LockExtender.HANDLES.get().pop().unlock();
        }
    }
}
