package holdfast;

import static holdfast.Clock.MILLISECOND;
import static holdfast.Clock.SECOND;

import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.TimeUnit;

/** The options of an acquisition. Instances are immutable: each method returns a modified copy. */
public final class LockOptions {
    static final long TTL_MIN = 100 * MILLISECOND;
    private static final LockOptions DEFAULTS = new LockOptions(30 * SECOND, 0, 0, 0, false, 0, "", false, null);

    final long ttl;
    final long wait;
    final long atLeast;
    final long atMost;
    final boolean shared;
    final int limit;
    final String note;
    final boolean releaseOnFailure;
    final Period period; // Null unless every() has set it.

    private LockOptions(long ttl, long wait, long atLeast, long atMost, boolean shared, int limit, String note,
                        boolean releaseOnFailure, Period period) {
        this.ttl = ttl;
        this.wait = wait;
        this.atLeast = atLeast;
        this.atMost = atMost;
        this.shared = shared;
        this.limit = limit;
        this.note = Objects.requireNonNull(note, "note");
        this.releaseOnFailure = releaseOnFailure;
        this.period = period;
    }

    /** Returns the options for an exclusive lock with a TTL of 30 seconds, without waiting. */
    public static LockOptions defaults() {
        return DEFAULTS;
    }

    /** Sets the length of the lease (at least 100 ms). The lock outlives a crashed holder by at most this long. */
    public LockOptions ttl(Duration duration) {
        long value = Clock.nanos("ttl", duration, TTL_MIN);
        return new LockOptions(value, wait, atLeast, atMost, shared, limit, note, releaseOnFailure, period);
    }

    /** Sets how long to wait in the lock's queue. In an outage, the call fails within two seconds of this limit. */
    public LockOptions waitFor(Duration duration) {
        long value = Clock.nanos("wait", duration, 0);
        return new LockOptions(ttl, value, atLeast, atMost, shared, limit, note, releaseOnFailure, period);
    }

    /** Keeps the lock this long after the grant (100 ms to 30 days), even after a release or a crash. */
    public LockOptions atLeast(Duration duration) {
        long value = checkAtLeast(duration);
        return new LockOptions(ttl, wait, value, atMost, shared, limit, note, releaseOnFailure, period);
    }

    /** Calls {@link #every(Duration, Duration)} without an offset. */
    public LockOptions every(Duration length) {
        return every(length, Duration.ZERO);
    }

    /**
     * Grants the lock only once in each period of this length (1 second to 15 days), so that a host that was paused
     * does not repeat a scheduled run. For further calls in the period, the lock is busy. Periods start {@code offset}
     * after the multiples of {@code length} in Unix time. Sets, pools and {@code asLock} reject this option.
     */
    public LockOptions every(Duration length, Duration offset) {
        var value = new Period(TimeUnit.NANOSECONDS.convert(length), TimeUnit.NANOSECONDS.convert(offset));
        return new LockOptions(ttl, wait, atLeast, atMost, shared, limit, note, releaseOnFailure, value);
    }

    /** Stops the renewals and reports the lock as lost once it has been held this long. */
    public LockOptions atMost(Duration duration) {
        long value = Clock.nanos("atMost", duration, MILLISECOND);
        return new LockOptions(ttl, wait, atLeast, value, shared, limit, note, releaseOnFailure, period);
    }

    /** Selects a shared lock instead of an exclusive one. */
    public LockOptions shared(boolean value) {
        return new LockOptions(ttl, wait, atLeast, atMost, value, limit, note, releaseOnFailure, period);
    }

    /** Takes one of this many semaphore slots. */
    public LockOptions limit(int slots) {
        if (slots < 1) {
            throw new IllegalArgumentException("invalid limit " + slots + ": expected at least 1");
        }
        return new LockOptions(ttl, wait, atLeast, atMost, shared, slots, note, releaseOnFailure, period);
    }

    /** Sets text that other clients see with the lock (at most 256 bytes). */
    public LockOptions note(String text) {
        return new LockOptions(ttl, wait, atLeast, atMost, shared, limit, text, releaseOnFailure, period);
    }

    /** Makes a failed job release its lock despite {@link #atLeast(Duration)}, so that a retry can run. */
    public LockOptions releaseOnFailure(boolean value) {
        return new LockOptions(ttl, wait, atLeast, atMost, shared, limit, note, value, period);
    }

    /** Returns the TTL and the options that are set. */
    @Override
    public String toString() {
        return "LockOptions[ttl=" + Duration.ofNanos(ttl) + describe("waitFor", wait) + describe("atLeast", atLeast)
            + (period == null ? "" : describe("every", period.every()) + describe("offset", period.offset()))
            + describe("atMost", atMost) + (shared ? ", shared" : "") + (limit > 0 ? ", limit=" + limit : "")
            + (note.isEmpty() ? "" : ", note=" + note) + (releaseOnFailure ? ", releaseOnFailure" : "") + "]";
    }

    void requireNoPeriod(String call) {
        if (period != null) {
            throw new IllegalArgumentException("invalid option every for " + call + ": use lock or runOnce");
        }
    }

    private static String describe(String option, long duration) {
        return duration > 0 ? ", " + option + "=" + Duration.ofNanos(duration) : "";
    }

    static long checkAtLeast(Duration duration) {
        long value = TimeUnit.NANOSECONDS.convert(duration);
        if (value < TTL_MIN || value > TimeUnit.DAYS.toNanos(30)) {
            throw new IllegalArgumentException("invalid atLeast " + duration + ": expected 100 ms to 30 days");
        }
        return value;
    }
}
