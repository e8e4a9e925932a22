package holdfast;

import static holdfast.Clock.FOREVER;
import static holdfast.Clock.SECOND;
import static holdfast.Clock.now;

import com.google.gson.JsonElement;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.TimeUnit;

/**
 * Lets waiters queue without holding a connection.
 *
 * <p>The cluster keeps a waiter's place for as long as its wait lease is renewed. The waiters of a client share one
 * wait lease per TTL. One poll loop renews it and receives the tickets of the waiters that have left the queue. Such a
 * waiter repeats its acquire, which confirms the grant. If the poll has delivered the grant itself, the waiter can
 * start immediately, and its first renewal is the confirmation.
 */
final class WaitLease {
    static final String PATH = "/locks/wait";
    private static final int ABANDONED_MAX = 16_384;

    final String id = Names.randomId() + Names.randomId();
    final long ttl;
    final long attempt; // Leaves time for several attempts before the wait lease expires.

    private final Transport transport;
    private final long interval;
    // Guarded by this.
    private final Map<Long, Waiter> waiters = new HashMap<>();
    private final Map<String, Set<Waiter>> sleeping = new HashMap<>(); // By the generation of the wait lease.
    private final TreeMap<Long, Runnable> abandoned = new TreeMap<>();
    private long lastTicket;
    private long lastUse = now();
    private boolean polling;

    WaitLease(Transport transport, long ttl) {
        this.transport = transport;
        this.ttl = ttl;
        interval = Math.min(ttl / 5, 2 * SECOND);
        attempt = Math.max(interval / 2, SECOND / 4);
    }

    /** An idle wait lease is not reused, so that the places of its abandoned waiters expire. */
    synchronized boolean isRetired() {
        return waiters.isEmpty() && now() - lastUse > interval + attempt;
    }

    synchronized Waiter add() {
        var waiter = new Waiter(++lastTicket);
        waiters.put(waiter.ticket, waiter);
        return waiter;
    }

    /** Wakes the waiters that are not queued in the generation {@code current}, which may be null. */
    synchronized void wakeOthers(String current, Response rejection) {
        for (String generation : List.copyOf(sleeping.keySet())) {
            if (!generation.equals(current)) {
                sleeping.get(generation).forEach(waiter -> waiter.wakeups.offer(new Wakeup(false, null, rejection)));
                sleeping.remove(generation); // This comes last, so that a retry after an error finds the waiters.
            }
        }
    }

    /**
     * After an exception, the waiters repeat their acquires, which report the cause if it persists. After a shortage
     * of memory or threads, the worker calls this method again, and the waiters keep their places.
     */
    private void run() {
        Response rejection = null;
        try {
            rejection = poll();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } catch (RuntimeException | Error e) {
            if (Workers.isShortage(e)) {
                throw e;
            }
        }
        synchronized (this) {
            wakeOthers(null, rejection);
            polling = false;
        }
    }

    /** Polls until the wait lease is unused or cannot be renewed. Returns a rejection of the credentials, or null. */
    private Response poll() throws InterruptedException {
        int missesMax = 3 * transport.gateways.size(); // One URL can be a load balancer.
        int misses = 0;
        long cursor = 0;
        while (misses < missesMax) {
            Response response = new Call(transport, "renew the wait", Lane.UNLIMITED, now() + FOREVER)
                .firstTimeout(attempt).waitUntil(misses == 0 ? now() + interval : 0).require(this::checkUsed)
                .send(PATH, new Fields().put("wait_id", id).put("cursor", cursor));
            if (response.status == 401 || response.status == 403) {
                return response;
            } else if (response.status != 200 || !response.has("ready")) { // For example, a proxy's error.
                misses++;
                TimeUnit.NANOSECONDS.sleep(interval / missesMax);
            } else if (deliver(response)) {
                misses = 0;
                cursor = response.number("cursor");
            } else {
                break;
            }
        }
        return null;
    }

    private void checkUsed() {
        if (isRetired()) {
            throw new IllegalStateException("the wait lease has no waiters");
        }
    }

    /** Wakes the waiters that a poll has reported, and returns whether to poll again. */
    private synchronized boolean deliver(Response response) {
        for (JsonElement element : response.array("ready")) {
            long ticket = element.getAsLong();
            if (waiters.containsKey(ticket)) {
                waiters.get(ticket).wakeups.offer(new Wakeup(true, response.grantFor(ticket), null));
            } else if (abandoned.containsKey(ticket)) {
                transport.workers.after(0, Lane.ABANDON, abandoned.get(ticket));
                abandoned.remove(ticket);
            }
        }
        wakeOthers(response.text("generation"), null);
        return !waiters.isEmpty() && !response.text("generation").isEmpty();
    }

    /** {@code ready} means that a poll has reported the ticket. {@code grant} is from that poll, or null. */
    record Wakeup(boolean ready, Response grant, Response rejection) { }

    /** One place in a queue. */
    final class Waiter {
        final long ticket;
        private final BlockingQueue<Wakeup> wakeups = new ArrayBlockingQueue<>(1);

        Waiter(long ticket) {
            this.ticket = ticket;
        }

        Fields identify(Fields body) {
            return body.copy().put("wait_id", id).put("ticket", ticket);
        }

        /** Blocks until a poll reports the ticket, or the acquire must be repeated for another reason. */
        Wakeup sleep(String action, String generation, long end) throws InterruptedException {
            Set<Waiter> group;
            synchronized (WaitLease.this) {
                transport.checkOpen(action);
                if (!polling) {
                    transport.workers.after(0, Lane.UNLIMITED, WaitLease.this::run);
                    polling = true;
                }
                group = sleeping.computeIfAbsent(generation, key -> new HashSet<>());
                group.add(this);
            }
            try {
                Wakeup wakeup = wakeups.poll(end - now(), TimeUnit.NANOSECONDS);
                if (wakeup != null && wakeup.rejection != null) {
                    throw wakeup.rejection.error(action);
                }
                return wakeup != null ? wakeup : new Wakeup(false, null, null);
            } finally {
                synchronized (WaitLease.this) {
                    group.remove(this);
                }
            }
        }

        void remove() {
            synchronized (WaitLease.this) {
                waiters.remove(ticket);
                lastUse = now();
            }
        }

        /** Runs {@code release} if a poll still reports this waiter, whose place the other waiters keep alive. */
        void abandon(Runnable release) {
            synchronized (WaitLease.this) {
                abandoned.put(ticket, release);
                if (abandoned.size() > ABANDONED_MAX) {
                    abandoned.pollFirstEntry();
                }
            }
        }
    }
}
