package net.javacrumbs.shedlock.core;

import java.time.Duration;
import java.util.Optional;

/** A test double for ShedLock's handle of a held lock. Either call invalidates the handle. */
public interface SimpleLock {
    /** Reports that the task has finished. */
    void unlock();

    /** Returns a handle with new limits, or an empty result if the lock cannot be extended. */
    Optional<SimpleLock> extend(Duration atMost, Duration atLeast);
}
