package holdfast;

import static holdfast.Clock.SECOND;
import static holdfast.Clock.now;

/** Logs a client's warnings to the System.Logger "holdfast". An outage affects every lock, so the rate is limited. */
final class Warnings {
    static final int PER_MINUTE = 5;

    private final Workers workers;
    private long minuteEnd;
    private int count;

    Warnings(Workers workers) {
        this.workers = workers;
    }

    /** The logger is the application's code and can block or throw, so it runs on a thread of its own. */
    synchronized void log(String message) {
        if (now() >= minuteEnd) {
            minuteEnd = now() + 60 * SECOND;
            count = 0;
        }
        if (count < PER_MINUTE) {
            String text = ++count < PER_MINUTE ? message : message + " (omitting further warnings for up to a minute)";
            workers.after(0, Lane.UNLIMITED, () -> System.getLogger("holdfast").log(System.Logger.Level.WARNING, text));
        }
    }
}
