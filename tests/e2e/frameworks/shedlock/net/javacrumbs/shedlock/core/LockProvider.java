package net.javacrumbs.shedlock.core;

import java.util.Optional;

/** A test double for ShedLock's source of locks. */
public interface LockProvider {
    /** Returns the lock, or an empty result if the task must be skipped. */
    Optional<SimpleLock> lock(LockConfiguration task);
}
