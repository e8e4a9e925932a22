package holdfast;

import static holdfast.Clock.FOREVER;
import static holdfast.Clock.SECOND;
import static holdfast.Clock.clamp;
import static holdfast.Clock.now;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.ReentrantLock;

/** The state and the renewals of one or more locks that are held, lost and released together. */
final class Hold {
    static final String PATH = "/locks/renew";
    private static final long RENEWAL_MAX = 10 * SECOND; // Bounds the time to notice a break.

    enum State { HELD, RELEASED, DETACHED, LOST }

    final Registry registry;
    final Transport transport;
    final String owner;
    final String adopter; // The ID under which this process has adopted the lease, or null.
    // The waiter whose grant a poll has delivered, or null. Unless the release names its ticket, a late copy of the
    // acquire can take the lock again.
    final WaitLease.Waiter openTicket;
    final Map<String, Long> tokens;
    final List<String> names;
    final LockOptions options;
    final long started = now();
    final CountDownLatch ended = new CountDownLatch(1);
    volatile long keepUntil; // The end of the minimum hold time, or 0.
    volatile boolean inDoubt; // Another process may have adopted the lock, so a release could take it away.
    String note; // The last note that setNote has set. Guarded by turn.

    // Serializes renewals, so that an automatic one cannot overwrite a newer note.
    private final ReentrantLock turn = new ReentrantLock();
    // Guarded by this.
    private final Map<String, Long> deadlines = new HashMap<>();
    private final Map<String, String> denials = new HashMap<>(); // Why a renewal was denied, until one succeeds.
    private final List<Thread> interruptible = new ArrayList<>();
    private State state = State.HELD;
    private String lostName;
    private String reason = "no response"; // Why the lock is lost, or why the latest renewal has failed.
    private long renewAt;
    private boolean renewing; // An automatic renewal is in flight.
    private boolean warned; // A failure has been logged since the latest successful renewal.
    private Future<?> timer;

    Hold(Registry registry, String owner, Map<String, Long> tokens, LockOptions options, String adopter,
         WaitLease.Waiter openTicket) {
        this.registry = registry;
        this.owner = owner;
        this.tokens = Collections.unmodifiableMap(tokens);
        this.options = options;
        this.adopter = adopter;
        this.openTicket = openTicket;
        transport = registry.transport;
        names = List.copyOf(tokens.keySet());
        keepUntil = options.atLeast > 0 ? started + options.atLeast : 0;
    }

    synchronized Hold start(Response grant) {
        for (String name : names) {
            deadlines.put(name, grant.expiry() - options.ttl / 10);
        }
        try {
            registry.add(this);
            scheduleRenewal();
        } catch (RuntimeException | Error e) {
            enter(State.RELEASED); // The caller gets no handle, so it could never stop the renewals.
            throw e;
        }
        return this;
    }

    Fields identify(String name) {
        return new Fields().put("lock_id", name).put("owner_id", owner).put("token", tokens.get(name));
    }

    private Lane lane() {
        return Lane.renewal(options.ttl);
    }

    synchronized long deadline() {
        return Collections.min(deadlines.values());
    }

    /** Reads the clock, so the result is correct immediately after a pause. A passed deadline is final. */
    synchronized State state() {
        if (state == State.HELD) {
            long time = now();
            if (transport.closing) {
                markLost(names.get(0), "the client was closed: release locks before closing it");
            } else if (options.atMost > 0 && time - started >= options.atMost) {
                markLost(names.get(0), "it was held for longer than atMost (" + Duration.ofNanos(options.atMost) + ")");
            } else if (time >= deadline()) {
                String name = Collections.min(deadlines.entrySet(), Map.Entry.comparingByValue()).getKey();
                markLost(name, denials.getOrDefault(name, "the lease was not renewed in time: " + reason));
            }
        }
        return state;
    }

    synchronized void check() {
        if (state() == State.LOST) {
            throw new LockLostException(lostName, reason);
        } else if (state != State.HELD) {
            throw new IllegalStateException("lock " + Names.quote(names) + " has been released or detached");
        }
    }

    synchronized void markLost(String name, String cause) {
        if (state == State.HELD) {
            lostName = name;
            reason = cause;
            enter(State.LOST);
            for (int i = 0; i < interruptible.size(); i++) { // An iterator would need memory.
                try {
                    interruptible.get(i).interrupt();
                } catch (RuntimeException | Error ignored) {
                    // An application can override interrupt(), and the other threads still need theirs.
                }
            }
        }
    }

    /** Stops the renewals, and returns the final state. */
    synchronized State stop(State wanted) {
        try {
            state();
        } finally { // Even a full heap must not leave a released lock renewing.
            if (state == State.HELD) {
                enter(wanted);
            }
        }
        return state;
    }

    private void enter(State last) {
        state = last;
        registry.remove(this);
        ended.countDown();
    }

    synchronized void interruptOnLoss(Thread thread) {
        if (state() == State.LOST) {
            thread.interrupt();
        }
        if (!interruptible.contains(thread)) {
            interruptible.add(thread);
        }
    }

    /** Starts a renewal that is due, and sets an exact timer for an event that the next tick could miss. */
    synchronized void tick() {
        if (state() != State.HELD) {
            return;
        }
        long time = now();
        if (!renewing && time >= renewAt) {
            startRenewal(time);
        } else if (renewing && time - renewAt > Math.min(options.ttl / 4, Call.ATTEMPT_MAX)) {
            warn("no gateway has completed the request yet"); // The request itself fails only when the lock is lost.
        }
        long next = Math.min(deadline(), started + (options.atMost > 0 ? options.atMost : FOREVER));
        next = renewing ? next : Math.min(next, renewAt);
        if (next - time < 2 * Clock.TICK) {
            if (timer != null) {
                timer.cancel(false);
            }
            timer = transport.workers.after(next - time, this::tick);
        }
    }

    private void startRenewal(long time) {
        try {
            transport.workers.run(lane(), this::keepAlive);
            renewing = true;
            renewAt = time;
        } catch (RuntimeException | Error e) {
            renewAt = time + Math.min(options.ttl / 20, Clock.TICK);
            recordFailure(e);
        }
    }

    private synchronized void scheduleRenewal() {
        long due = deadline() - (options.ttl - options.ttl / 10 - options.ttl / 3);
        long time = now();
        renewAt = time + clamp(due - time, Math.min(options.ttl / 20, SECOND), Math.min(options.ttl / 3, RENEWAL_MAX));
        tick();
    }

    private void keepAlive() {
        try {
            renewAll();
        } catch (RuntimeException | Error e) { // The lease outlives an error such as 401, so the renewals continue.
            recordFailure(e);
        } finally {
            synchronized (this) {
                renewing = false; // Even if scheduling fails, the next tick starts a renewal.
                scheduleRenewal();
            }
        }
    }

    private void renewAll() {
        turn.lock();
        try {
            long end = deadline();
            transport.workers.each(lane(), names, name -> renewWithNote("renew", name, options.ttl, end));
            recordRenewal();
        } finally {
            turn.unlock();
        }
    }

    private synchronized void recordRenewal() {
        if (state == State.HELD) {
            reason = "no response";
            warned = false;
        }
    }

    private synchronized void recordFailure(Throwable failure) {
        if (state == State.HELD) {
            reason = failure instanceof HoldfastException ? failure.getMessage() : failure.toString();
        }
        if (state() == State.HELD) {
            warn(reason);
        } else if (state == State.LOST && !transport.closing) {
            registry.warnings.log("cannot renew " + Names.quote(names) + ", so the lock is lost: " + reason);
        }
    }

    private void warn(String cause) {
        if (!warned) {
            warned = true;
            registry.warnings.log("the renewal of " + Names.quote(names) + " is failing, and is retried for another "
                + (deadline() - now()) / Clock.MILLISECOND + " ms: " + cause);
        }
    }

    /** A request for one lock of the set. */
    interface Renewal {
        void send(String name, long end);
    }

    /** Sends a request for each lock between two automatic renewals, and commits if the locks are still held. */
    void renewNow(Renewal renewal, Runnable commit) {
        awaitTurn();
        try {
            check();
            // A failing request must leave time for an automatic renewal.
            long end = now() + Math.min((deadline() - now()) / 2, transport.timeout);
            transport.workers.each(lane(), names, name -> renewal.send(name, end));
            synchronized (this) {
                check();
                commit.run();
            }
        } catch (HoldfastException e) {
            check();
            throw e;
        } finally {
            turn.unlock();
        }
    }

    /** In an outage, an automatic renewal retries for the rest of the lease, which can exceed the client's timeout. */
    private void awaitTurn() {
        long end = now() + transport.timeout;
        boolean interrupted = false;
        boolean locked = turn.tryLock();
        while (!locked && now() < end) {
            try {
                locked = turn.tryLock(end - now(), TimeUnit.NANOSECONDS);
            } catch (InterruptedException e) {
                interrupted = true;
            }
        }
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
        if (!locked) {
            check();
            throw new UnavailableException("update " + Names.quote(names), "an earlier renewal has no response");
        }
    }

    /** Repeats the note, which corrects the effect of a delayed request. */
    void renewWithNote(String verb, String name, long ttl, long end) {
        requireRenewed(verb, name, renew(verb, identify(name).put("note", note), ttl, end));
    }

    void requireRenewed(String verb, String name, Response response) {
        if (!response.renews(tokens.get(name))) {
            throw response.error(verb + " \"" + name + "\"");
        }
    }

    /** Renews one lock, and records its new deadline or its loss. */
    Response renew(String verb, Fields body, long ttl, long end) {
        String name = body.text("lock_id");
        Response response = new Call(transport, verb + " \"" + name + "\"", lane(), end)
            .require(this::check).sendUninterruptibly(PATH, body.putSeconds("ttl", ttl));
        synchronized (this) {
            if (response.status == 409) {
                markLost(name, response.detail());
            } else if (response.status == 401 || response.status == 403) {
                denials.put(name, "its renewal was denied (HTTP " + response.status + "): " + response.detail());
            } else if (response.renews(tokens.get(name))) {
                denials.remove(name);
            }
            // An adopter can shorten a detached lease, so a detach does not move the deadline.
            if (state() == State.HELD && response.renews(tokens.get(name)) && !body.has("handover")) {
                deadlines.merge(name, response.expiry() - ttl / 10, Math::max);
            }
        }
        return response;
    }
}
