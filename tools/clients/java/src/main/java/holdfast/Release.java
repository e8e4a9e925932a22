package holdfast;

import static holdfast.Clock.MILLISECOND;
import static holdfast.Clock.clamp;
import static holdfast.Clock.now;

import java.util.concurrent.atomic.AtomicBoolean;

/** Releases a hold once, honours its minimum hold time, and reports the result of the work. */
final class Release {
    static final String PATH = "/locks/release";

    volatile Release claim; // That of the detached lease of a job's period, or null.

    private final Hold hold;
    private final Transport transport;
    private final AtomicBoolean called = new AtomicBoolean();
    private volatile boolean deferred;
    private volatile boolean failedEarlier;

    Release(Hold hold) {
        this.hold = hold;
        transport = hold.transport;
    }

    /** Leaves the report to {@link #finishJob}, even if the work releases the lock earlier. */
    void deferResult() {
        deferred = true;
    }

    void release(boolean failed) {
        if (called.getAndSet(true)) {
            return;
        }
        failedEarlier = failed;
        if (!deferred || now() >= hold.keepUntil) {
            finish(failed);
        } else if (hold.stop(Hold.State.RELEASED) != Hold.State.DETACHED) {
            releaseAfterPeriod();
            reportLoss();
        }
    }

    void finishJob(boolean failed) {
        if (!called.getAndSet(true)) {
            finish(failed);
        } else if (now() < hold.keepUntil) {
            try {
                finish(failed || failedEarlier);
            } catch (HoldfastException ignored) {
                // The work has already received the result of its own release.
            }
        } else {
            releaseClaimIf(failed);
        }
    }

    private void releaseClaimIf(boolean failed) {
        if (failed && hold.options.releaseOnFailure && claim != null) {
            claim.releaseClaim();
        }
    }

    /** Lets another host run the job in the period that this lease claims. */
    void releaseClaim() {
        hold.stop(Hold.State.RELEASED);
        try {
            send(now() + Call.CLEANUP_TIME, null, 0);
        } catch (HoldfastException | IllegalStateException ignored) {
            // No host can then run the job before the next period.
        }
    }

    private void finish(boolean workFailed) {
        hold.registry.releases.incrementAndGet(); // Closing the client waits for this release.
        try {
            stopAndSend(workFailed);
        } finally {
            hold.registry.releases.decrementAndGet();
        }
    }

    private void stopAndSend(boolean workFailed) {
        Hold.State state = hold.stop(Hold.State.RELEASED);
        boolean lost = state == Hold.State.LOST;
        boolean isJob = hold.keepUntil > 0;
        boolean failed = workFailed || isJob && lost;
        String outcome = failed ? "failed" : isJob ? "succeeded" : null;
        long time = now();
        // A broken lock waits for its release, so a loss does not shorten this time.
        long end = time + clamp(hold.deadline() - time, Call.CLEANUP_TIME, transport.timeout);
        try {
            if (state == Hold.State.DETACHED || hold.inDoubt) {
                return;
            }
            if (time < hold.keepUntil && !(failed && hold.options.releaseOnFailure)) {
                keep(end, outcome, Math.max(hold.keepUntil - time, 10 * MILLISECOND));
            } else {
                send(end, outcome, 0);
            }
        } finally {
            releaseClaimIf(failed && state != Hold.State.DETACHED);
            reportLoss(); // A loss takes precedence over a failure of the request.
        }
    }

    void reportLoss() {
        if (hold.state() == Hold.State.LOST) {
            hold.check();
        }
    }

    /** The prefix reports a loss, which the cluster cannot see if its time stood still during an outage. */
    private String requestId() {
        return (hold.state() == Hold.State.LOST ? "lost-" : "") + Names.randomId();
    }

    private void send(long end, String outcome, long keep) {
        String id = requestId();
        try {
            sendEach(id, end, outcome, keep);
        } catch (RuntimeException | Error e) {
            if (Workers.isLocalFailure(e)) { // The caller cannot retry, because a second release does nothing.
                transport.workers.after(0, Lane.RELEASE, () -> sendEach(id, now() + Call.CLEANUP_TIME, outcome, keep));
            }
            throw e;
        }
    }

    private void sendEach(String id, long end, String outcome, long keep) {
        long time = now();
        transport.workers.each(Lane.RELEASE, hold.names, name -> {
            Fields body = hold.identify(name).putSeconds("keep", keep);
            if (hold.openTicket != null) {
                body = hold.openTicket.identify(body);
            }
            body.put("request_id", id).put("outcome", outcome)
                .putSeconds("run_time", outcome == null ? 0 : time - hold.started);
            String action = "release \"" + name + "\"";
            Response response = new Call(transport, action, Lane.RELEASE, end).sendUninterruptibly(PATH, body);
            if (response.flag("released")) {
                return;
            }
            if (!response.isProblem("not-held")) {
                throw response.error(action);
            }
            // With "lost", no earlier attempt has released the lock. It may have expired during the retries.
            if (!response.retried || response.flag("lost") && now() < hold.deadline()) {
                throw new LockLostException(name, response.detail());
            }
        });
    }

    /** Shortens the lease to the rest of the minimum hold time. For runOnce, only a loss is an error. */
    private void keep(long end, String outcome, long rest) {
        try {
            send(end, outcome, rest);
        } catch (LockLostException e) {
            throw e;
        } catch (HoldfastException e) {
            releaseAfterPeriod();
            if (!deferred) {
                throw e;
            }
        }
    }

    /** Releases a lease that a renewal may have extended beyond the minimum hold time. */
    private void releaseAfterPeriod() {
        long rest = hold.keepUntil - now();
        if (rest < hold.options.ttl) {
            String id = requestId();
            transport.workers.after(rest, Lane.RELEASE, () -> sendEach(id, now() + Call.CLEANUP_TIME, null, 0));
        }
    }
}
