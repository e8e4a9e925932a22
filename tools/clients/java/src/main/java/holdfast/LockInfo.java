package holdfast;

import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;

/**
 * A lock with at least one holder. A watch follows neither renewals nor waiters, so it reports no expiry or waiters.
 *
 * @param name the name of the lock
 * @param holders the holders
 * @param limit the number of slots of a semaphore; if the holders disagree, the smallest applies
 * @param expiresAt when the first holder's lock expires unless it is renewed
 * @param waiters the number of queued requests
 */
public record LockInfo(String name, List<Holder> holders, OptionalInt limit, Optional<Instant> expiresAt, int waiters) {
    /**
     * One holder of a lock.
     *
     * @param owner the owner ID
     * @param token the fencing token
     * @param shared whether the hold is shared
     * @param note the note, which may be empty
     * @param limit the number of semaphore slots that the holder requested
     */
    public record Holder(String owner, long token, boolean shared, String note, OptionalInt limit) { }

    /** Returns the owner ID of the first holder. */
    public String owner() {
        return holders.get(0).owner();
    }

    /** Returns the fencing token of the first holder. */
    public long token() {
        return holders.get(0).token();
    }

    /** Returns the note of the first holder. */
    public String note() {
        return holders.get(0).note();
    }
}
