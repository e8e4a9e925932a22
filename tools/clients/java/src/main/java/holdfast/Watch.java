package holdfast;

import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/** Follows a lock or a prefix. Each watch uses a thread and a connection until it is closed. */
public final class Watch implements AutoCloseable {
    private final Registry registry;
    private final String subject;
    private final Follower follower;
    private final Future<?> task;
    private final Semaphore changed = new Semaphore(0);
    private volatile State latest;
    private volatile RuntimeException failure;
    private volatile boolean closed;
    private State delivered;

    /**
     * The state of the watched locks.
     *
     * @param locks the held locks by name, which may have been read at slightly different times; empty in an outage
     * @param outage present while the watch has no contact with the cluster
     */
    public record State(Map<String, LockInfo> locks, Optional<UnavailableException> outage) {
        /** Returns whether the watch has contact with the cluster. */
        public boolean current() {
            return outage.isEmpty();
        }
    }

    Watch(Registry registry, String name, boolean prefix) {
        this.registry = registry;
        subject = (prefix ? "prefix=" : "name=") + name;
        follower = new Follower(registry.transport, name, prefix);
        registry.transport.checkOpen(follower.action);
        task = registry.transport.workers.run(Lane.UNLIMITED, () -> Workers.retryLocalFailures(this::run));
        registry.watches.add(this);
    }

    private void run() {
        try {
            follower.run(state -> {
                latest = state;
                changed.drainPermits();
                changed.release();
            });
        } catch (InterruptedException e) {
            closed = true;
        } catch (RuntimeException | Error e) {
            if (Workers.isShortage(e)) {
                throw e; // The worker starts the watch again.
            }
            failure = e instanceof RuntimeException cause ? cause
                : new HoldfastException("cannot " + follower.action + ": " + e, e);
        }
        changed.release();
    }

    /**
     * Returns the present state at the first call. Later calls wait for a change and return the newest state, so
     * short-lived states can be skipped. An outage is reported within about 5 seconds, and the watch then tries all
     * gateways until one responds. Only one thread may call this method at a time.
     *
     * @return the state, or empty once the watch is closed
     * @throws HoldfastException if a gateway rejects the watch or the client is misconfigured, which is final
     */
    public Optional<State> next() throws InterruptedException {
        while (!closed) {
            if (failure != null) {
                throw failure;
            }
            State state = latest;
            if (state != null && state.current() && follower.isStale()) {
                state = follower.outage(Follower.UNCONFIRMED);
            }
            if (state != null && (delivered == null || delivered.current() != state.current()
                    || !delivered.locks().equals(state.locks()))) {
                delivered = state;
                return Optional.of(state);
            }
            changed.tryAcquire(Clock.TICK, TimeUnit.NANOSECONDS);
        }
        return Optional.empty();
    }

    /** Stops the watch, and makes {@link #next} return. Any thread may call it. */
    @Override
    public void close() {
        closed = true;
        task.cancel(true);
        changed.release();
        registry.watches.remove(this);
    }

    /** Returns the watched name or prefix, and whether the watch is closed. */
    @Override
    public String toString() {
        return "Watch[" + subject + (closed ? ", closed]" : "]");
    }
}
