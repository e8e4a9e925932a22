package holdfast;

import java.util.ArrayList;
import java.util.EnumMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Semaphore;

/** The gateways of a client, and the state that its requests share. */
final class Transport {
    final Workers workers = new Workers();
    final List<Gateway> gateways = new ArrayList<>();
    final Map<Lane, Semaphore> limits = new EnumMap<>(Lane.class);
    final Credentials credentials;
    final Trust trust;
    final long timeout;

    volatile int first; // The index of the gateway to try first.
    volatile long responded; // The time of the latest final response.
    volatile long latency; // The duration of the latest successful attempt, without its wait.
    volatile boolean closing; // Only the cleanup of cancelled acquisitions may continue.
    volatile boolean closed;

    Transport(String urls, Credentials credentials, Trust trust, long timeout) {
        if (urls.isEmpty()) {
            throw new IllegalArgumentException("no gateway URL: call url() on the builder, or set HOLDFAST_URL");
        }
        if (urls.contains("@")) {
            throw new IllegalArgumentException("invalid gateway URL: pass credentials to the builder, not in the URL");
        }
        this.credentials = credentials;
        this.trust = trust;
        this.timeout = timeout;
        for (String url : urls.split(",", -1)) {
            gateways.add(new Gateway(url, trust, workers));
        }
        for (Lane lane : Lane.values()) {
            limits.put(lane, new Semaphore(lane.width(), true));
        }
    }

    void checkOpen(String action) {
        if (closing) {
            throw new IllegalStateException("cannot " + action + ": the client is closed");
        }
    }

    /** Looks up the names of all gateways, because a failover during a DNS outage needs those that are not in use. */
    void refreshAddresses() {
        long time = Clock.now();
        gateways.forEach(gateway -> gateway.addresses.refresh(time));
    }

    void close() {
        closed = true;
        gateways.forEach(Gateway::close);
        workers.close();
    }
}
