package holdfast;

import static holdfast.Clock.MILLISECOND;
import static holdfast.Clock.SECOND;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.TimeUnit;

/**
 * The periods of a schedule, in nanoseconds. A host claims one, so that no other host runs the job in it.
 *
 * <p>The claim is a detached lease whose name has the number of the period. It outlasts the period, so it also excludes
 * a host that resumes from a pause after the job's own lock has expired.
 */
record Period(long every, long offset) {
    /** A claim lasts two periods, and a lease at most 30 days. */
    private static final long EVERY_MAX = TimeUnit.DAYS.toNanos(15);

    Period {
        if (every < SECOND || every > EVERY_MAX || offset < 0 || offset >= every) {
            throw new IllegalArgumentException("invalid period " + Duration.ofNanos(every)
                + ": every must be between 1 second and 15 days, and offset at least 0 and less than every");
        }
    }

    /** Claims the current period, and then acquires the job's lock. */
    HeldLock acquire(HoldfastClient client, String name, LockOptions options) throws InterruptedException {
        var job = new Acquisition(client.registry, Acquisition.ONE, List.of(name), 1, options);
        long number = number();
        HeldLock claim = client.lock(name + ".period-" + number,
            LockOptions.defaults().ttl(Duration.ofNanos(2 * every)));
        try {
            if (number() != number) { // After a long pause, an earlier claim may have expired.
                throw new LockBusyException("acquire \"" + name + "\"", "its period ended during the request");
            }
            claim.detach();
            var lock = new HeldLock(job.run());
            lock.release.claim = claim.release;
            return lock;
        } catch (InterruptedException | RuntimeException e) {
            claim.release.releaseClaim();
            throw e;
        }
    }

    /** Returns the number of the current period. It starts slightly early, because a timer can fire early. */
    private long number() {
        return (System.currentTimeMillis() * MILLISECOND - offset + Math.min(every / 10, SECOND)) / every;
    }
}
