package holdfast;

import static holdfast.Clock.SECOND;
import static holdfast.Clock.now;

import java.io.IOException;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/** Produces the states of a watch. They come from linearizable reads; events only indicate which names to read. */
final class Follower {
    static final String UNCONFIRMED = "no contact with the cluster for 5 seconds";
    private static final long CONFIRM_INTERVAL = 2 * SECOND;
    private static final long READ_TIMEOUT = 3 * SECOND;

    final String action;

    private final Transport transport;
    private final String name;
    private final boolean prefix;
    private final String path;
    private volatile long confirmed;
    private Gateway gateway;
    private EventStream stream;
    private boolean published;
    private long retryAt;

    Follower(Transport transport, String name, boolean prefix) {
        this.transport = transport;
        this.name = Names.check(name);
        this.prefix = prefix;
        action = "watch \"" + name + "\"";
        path = prefix ? "/events?prefix=" + Reads.escape(name) : Reads.lockPath(name) + "/events";
    }

    boolean isStale() {
        return now() - confirmed > CONFIRM_INTERVAL + READ_TIMEOUT;
    }

    Watch.State outage(String cause) {
        return new Watch.State(Map.of(), Optional.of(new UnavailableException(action, cause)));
    }

    /** Follows each gateway in turn, until the thread is interrupted or a gateway rejects the watch. */
    void run(Consumer<Watch.State> publish) throws InterruptedException {
        int count = transport.gateways.size();
        int first = transport.first;
        int untrusted = 0;
        boolean started = false;
        long backoff = Call.PAUSE_MIN;
        for (long attempt = 1; ; attempt++) {
            transport.checkOpen(action);
            transport.refreshAddresses();
            gateway = transport.gateways.get((int) ((first + attempt - 1) % count));
            published = false;
            long began = now();
            Exception failure = follow(publish);
            if (!published && failure instanceof HoldfastException e && e.status() == 401
                    && transport.credentials.refresh()) {
                failure = follow(publish);
            }
            started |= published;
            if (failure instanceof HoldfastException e && isFinal(e.status(), started)) {
                throw e;
            } else if (!started && Trust.isUntrusted(failure) && ++untrusted == count) {
                throw Call.untrusted(action, gateway, failure);
            }
            if (published || attempt >= count) { // A new watch tries every gateway before it reports an outage.
                publish.accept(outage(gateway.url + ": " + failure));
                started = true;
            }
            if (published && now() - began > CONFIRM_INTERVAL) {
                backoff = Call.PAUSE_MIN;
            }
            if (attempt % count == 0) {
                long pause = ThreadLocalRandom.current().nextLong(backoff, 2 * backoff);
                TimeUnit.NANOSECONDS.sleep(Math.max(retryAt - now(), 0) + pause);
                backoff = Math.min(2 * backoff, SECOND);
            }
        }
    }

    /** After the first state, most errors can be temporary, for example while a proxy is reconfigured. */
    private static boolean isFinal(int status, boolean started) {
        return status == 400 || status == 401 || status == 403
            || !started && status < 500 && status != 408 && status != 429;
    }

    /** Publishes the states that one gateway reports, and returns why they can no longer be trusted. */
    private Exception follow(Consumer<Watch.State> publish) throws InterruptedException {
        try (EventStream opened = gateway.subscribe(path, authorization(), READ_TIMEOUT, this::covers)) {
            stream = opened;
            try {
                Response refusal = stream.open();
                if (refusal != null) {
                    throw rejection(refusal);
                }
                confirmed = now();
                Map<String, LockInfo> locks = Map.of();
                while (true) {
                    Set<String> changes = stream.take();
                    checkContact();
                    if (!changes.isEmpty() || published && now() - confirmed >= CONFIRM_INTERVAL) {
                        locks = Map.copyOf(refresh(locks, prefix ? changes : Set.of(name)));
                        publish.accept(new Watch.State(locks, Optional.empty()));
                        published = true;
                        stream.collect(Call.PAUSE_MIN); // A burst of events needs one round of reads.
                    }
                }
            } catch (IOException | HoldfastException e) {
                Gateway.checkInterrupt();
                stream.discard();
                throw e;
            }
        } catch (IOException | HoldfastException e) {
            return e;
        }
    }

    private boolean covers(String changed) {
        return prefix ? changed.startsWith(name) : changed.equals(name);
    }

    private void checkContact() throws IOException {
        if (isStale()) {
            throw new IOException(UNCONFIRMED);
        }
    }

    private HoldfastException rejection(Response response) {
        retryAt = now() + response.retryAfter;
        return response.error(action);
    }

    private String authorization() throws InterruptedException {
        return transport.credentials.header(transport.workers, published ? READ_TIMEOUT : transport.timeout);
    }

    private Response get(String target) throws IOException, InterruptedException {
        transport.refreshAddresses();
        Response response = gateway.exchange(target, authorization(), null, READ_TIMEOUT);
        if (response.status == 401 && transport.credentials.refresh()) {
            response = gateway.exchange(target, authorization(), null, READ_TIMEOUT);
        }
        stream.collect(0);
        checkContact();
        if (response.status != 200 && !response.isProblem("free")) {
            throw rejection(response);
        }
        confirmed = response.sent;
        return response;
    }

    /** Returns the locks after the changes. It always makes a request, which confirms contact. */
    private Map<String, LockInfo> refresh(Map<String, LockInfo> previous, Set<String> changes)
            throws IOException, InterruptedException {
        if (changes.contains(EventStream.EVERYTHING)) {
            return Reads.prefix(this::get, name);
        } else if (changes.isEmpty()) {
            get(Reads.listPath(name, 1));
            return previous;
        }
        var locks = new HashMap<>(previous);
        try {
            for (String changed : changes) {
                locks.remove(changed);
                Reads.lock(this::get, changed, false).ifPresent(info -> locks.put(changed, info));
            }
        } catch (HoldfastException e) {
            if (prefix && (e.status() == 400 || e.status() == 403)) {
                return Reads.prefix(this::get, name); // One unreadable name must not stop the watch of a prefix.
            }
            throw e;
        }
        return locks;
    }
}
