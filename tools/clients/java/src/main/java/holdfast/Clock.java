package holdfast;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.TimeUnit;

/** A monotonic clock that includes the time spent in suspend. All times in this package are in nanoseconds. */
final class Clock {
    static final long MILLISECOND = 1_000_000;
    static final long SECOND = 1000 * MILLISECOND;
    /** The cap on durations, so that their sums cannot overflow. */
    static final long FOREVER = 50L * 365 * 86_400 * SECOND;
    /** Timers stop during suspend, so deadlines are checked this often. */
    static final long TICK = SECOND / 4;

    private static final long START = System.nanoTime();
    private static final Clock SYSTEM = new Clock();

    private long offset;
    private long sampled = -FOREVER;
    private long skew; // The wall clock minus the monotonic clock, at the latest sample.
    private boolean hasUptime;

    static long now() {
        synchronized (SYSTEM) {
            long monotonic = System.nanoTime() - START;
            long step = System.currentTimeMillis() * MILLISECOND - monotonic - SYSTEM.skew;
            if (monotonic - SYSTEM.sampled < 50 * MILLISECOND && Math.abs(step) < 2 * MILLISECOND) {
                return monotonic + SYSTEM.offset; // Reading the uptime is slow, and a suspend changes the skew.
            }
            long uptime = uptime();
            return SYSTEM.sample(System.nanoTime() - START, System.currentTimeMillis() * MILLISECOND, uptime);
        }
    }

    /** Without an uptime, a forward step of the wall clock counts as a suspend, which can only report a loss early. */
    long sample(long monotonic, long wall, long uptime) {
        long step = wall - monotonic - skew;
        hasUptime |= uptime > 0;
        if (hasUptime) {
            offset = Math.max(offset, uptime - monotonic);
        } else if (sampled >= 0 && step > 10 * MILLISECOND) {
            offset += step;
        }
        skew += step;
        sampled = monotonic;
        return monotonic + offset;
    }

    private static long uptime() {
        try {
            return (long) (Double.parseDouble(Files.readString(Path.of("/proc/uptime")).split(" ")[0]) * SECOND);
        } catch (IOException | NumberFormatException e) {
            return 0; // Only Linux has this file.
        }
    }

    static long clamp(long value, long low, long high) {
        return value < low ? low : Math.min(value, high);
    }

    /** Validates the duration of the option {@code name}. */
    static long nanos(String name, Duration duration, long min) {
        long value = TimeUnit.NANOSECONDS.convert(Objects.requireNonNull(duration, name));
        if (value < min) {
            throw new IllegalArgumentException(
                "invalid " + name + " " + duration + ": expected at least " + min / MILLISECOND + " ms");
        }
        return Math.min(value, FOREVER);
    }
}
