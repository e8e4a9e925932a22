package holdfast;

import static holdfast.Clock.FOREVER;
import static holdfast.Clock.now;

import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.TimeUnit;

/**
 * One or more held locks, which are renewed until they are released or lost. Any thread may call any method, and an
 * interrupt cancels only {@code awaitLoss}.
 *
 * <p>If renewals fail, the loss is reported a tenth of the TTL before the lease can expire. A break is noticed at the
 * next renewal: after a third of the TTL, or 10 seconds if that is less.
 */
public abstract class Lease implements AutoCloseable {
    final Hold hold;
    final Release release;

    Lease(Hold hold) {
        this.hold = hold;
        release = new Release(hold);
    }

    /** Returns the unique owner ID, as shown to other clients. */
    public String owner() {
        return hold.owner;
    }

    /** Returns whether the lock is still held. This sends no request. */
    public boolean isHeld() {
        return hold.state() == Hold.State.HELD;
    }

    /**
     * Checks that the lock is still held. This sends no request.
     *
     * @throws LockLostException if it is lost
     * @throws IllegalStateException if it has been released or detached
     */
    public void check() {
        hold.check();
    }

    /** Waits until the lock is no longer held. Returns true if it is lost, and false if it is released or detached. */
    public boolean awaitLoss() throws InterruptedException {
        return awaitLoss(Duration.ofNanos(FOREVER));
    }

    /** Like {@link #awaitLoss()}, but returns false after the timeout. */
    public boolean awaitLoss(Duration timeout) throws InterruptedException {
        hold.ended.await(TimeUnit.NANOSECONDS.convert(timeout), TimeUnit.NANOSECONDS);
        return hold.state() == Hold.State.LOST;
    }

    /** Interrupts the calling thread if the lock is lost, now or later. No interrupt follows a release. */
    public void interruptOnLoss() {
        hold.interruptOnLoss(Thread.currentThread());
    }

    /** Replaces the note (at most 256 bytes). After {@link UnavailableException}, it may or may not have changed. */
    public void setNote(String note) {
        Objects.requireNonNull(note, "note");
        String verb = "set the note of";
        hold.renewNow((name, end) -> {
            Response response = hold.renew(verb, hold.identify(name).put("note", note), hold.options.ttl, end);
            hold.requireRenewed(verb, name, response);
            if (!response.has("note")) {
                throw new HoldfastException("cannot " + verb + " \"" + name
                    + "\": the response does not confirm the note: check the gateway's proxy", 0, null);
            }
        }, () -> hold.note = note);
    }

    /**
     * Keeps the lock for at least this long from now (100 ms to 30 days), even after a release or a crash. An earlier
     * minimum hold time is never shortened.
     *
     * @throws LockLostException if the lock is lost
     */
    public void extendAtLeast(Duration duration) {
        long time = LockOptions.checkAtLeast(duration);
        hold.renewNow((name, end) -> hold.renewWithNote("extend", name, Math.max(time, hold.options.ttl), end),
            () -> hold.keepUntil = Math.max(hold.keepUntil, now() + time));
    }

    /** Calls {@link #detach(Duration)} with the lock's own TTL. */
    public void detach() {
        Handover.detach(hold, hold.options.ttl);
    }

    /**
     * Renews the lease for {@code ttl} and then stops renewing it, so that another process can adopt it. A later
     * release does nothing. After a failure other than a loss, the lock is still held and renewed. An adopted lock is
     * lost if the request gets no response.
     */
    public void detach(Duration ttl) {
        Handover.detach(hold, Clock.nanos("ttl", ttl, LockOptions.TTL_MIN));
    }

    /**
     * Releases the lock; further calls do nothing. A lock with a minimum hold time stays held for the rest of it.
     *
     * @throws LockLostException if the lock was lost earlier
     * @throws UnavailableException in an outage; the lease then expires within its TTL
     */
    public void release() {
        release.release(false);
    }

    /** Like {@link #release()}, and records in the history that the work has failed. */
    public void releaseFailed() {
        release.release(true);
    }

    /** Calls {@link #release()}. This method cannot see an exception of the block, so it records no failure. */
    @Override
    public void close() {
        release();
    }
}
