package net.javacrumbs.shedlock.core;

import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;

/** A test double for the class with which a running task extends its lock. */
public final class LockExtender {
    static final ThreadLocal<Deque<SimpleLock>> HANDLES = ThreadLocal.withInitial(ArrayDeque::new);

    private LockExtender() {
    }

    /** Extends the innermost lock of the calling thread. */
    public static void extendActiveLock(Duration atMost, Duration atLeast) {
        Deque<SimpleLock> handles = HANDLES.get();
        SimpleLock next = handles.element().extend(atMost, atLeast).orElseThrow(LockCanNotBeExtendedException::new);
        handles.pop();
        handles.push(next);
    }

    /** Reports that the provider has refused the extension. */
    public static final class LockCanNotBeExtendedException extends RuntimeException {
        private static final long serialVersionUID = 1;
    }
}
