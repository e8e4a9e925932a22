package holdfast;

import static holdfast.Clock.SECOND;
import static holdfast.Clock.now;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.ProtocolException;
import java.net.SocketTimeoutException;
import java.nio.charset.StandardCharsets;
import java.util.HashSet;
import java.util.Set;
import java.util.function.Predicate;

/** Reads one event stream on the calling thread, and collects the names that it reports as changed. */
final class EventStream implements AutoCloseable {
    /** In a set of changes, requests a read of all names. */
    static final String EVERYTHING = "";

    private static final int BATCH_MAX = 16; // With more changed names, a listing is cheaper.
    private static final int LINE_MAX = 1 << 20;
    private static final long SILENCE_MAX = 20 * SECOND; // A gateway sends a heartbeat every 15 seconds.
    private static final Set<String> IGNORED = Set.of("renewed", "queued", "refused", "delay_over", "cluster");
    private static final Set<String> NAMED = Set.of("granted", "converted", "ended", "noted", "written", "removed");

    private final Connections connections;
    private final Link link;
    private final ResponseParser parser;
    private final long responseEnd; // The time limit for the headers, or for all of a rejection.
    private final Predicate<String> covers;
    private final Set<String> changes = new HashSet<>();
    private final ByteArrayOutputStream partial = new ByteArrayOutputStream();
    private long received = now();
    private String kind = "";
    private boolean started;

    EventStream(Connections connections, Link link, ResponseParser parser, long responseEnd,
                Predicate<String> covers) {
        this.connections = connections;
        this.link = link;
        this.parser = parser;
        this.responseEnd = responseEnd;
        this.covers = covers;
    }

    /** Waits for the gateway's response. Returns it if it is a rejection, or null if the stream has started. */
    Response open() throws IOException {
        while (!parser.hasHead()) {
            if (now() >= responseEnd) {
                throw new SocketTimeoutException("the request timed out");
            }
            link.receive(responseEnd);
        }
        if (parser.status() == 200 && parser.header("content-type").startsWith("text/event-stream")) {
            split(parser.takeBody());
            return null;
        }
        link.requireResponse(responseEnd);
        return new Response(parser, now());
    }

    /** Waits briefly for changes, and returns those since the last call. */
    Set<String> take() throws IOException {
        long end = now() + Clock.TICK;
        while (changes.isEmpty() && now() < end) {
            read(end);
        }
        collect(0);
        if (now() - received > SILENCE_MAX) {
            throw new IOException("the event stream was silent for 20 seconds");
        }
        Set<String> taken = Set.copyOf(changes);
        changes.clear();
        return taken;
    }

    /**
     * Reads events for the given time, and then those that have arrived. The caller uses this instead of sleeping,
     * because the gateway disconnects a slow reader. A flood of events extends the call by at most one tick.
     */
    void collect(long duration) throws IOException {
        long end = now() + duration;
        boolean more = true;
        while (more && now() < end + Clock.TICK) {
            more = read(end) || now() < end;
        }
    }

    /** Keeps later requests away from the connections to this gateway. */
    void discard() {
        connections.discard(link, true);
    }

    @Override
    public void close() {
        connections.release(link);
    }

    /** Returns whether there was input by the time {@code end}. */
    private boolean read(long end) throws IOException {
        boolean arrived = !parser.isComplete() && link.receive(end);
        if (parser.isComplete()) {
            throw new IOException("the gateway closed the event stream");
        }
        split(parser.takeBody());
        return arrived;
    }

    private void split(byte[] bytes) throws ProtocolException {
        int start = 0;
        for (int i = 0; i < bytes.length; i++) {
            if (bytes[i] == '\n' || bytes[i] == '\r') {
                partial.write(bytes, start, i - start);
                accept(partial.toString(StandardCharsets.UTF_8));
                partial.reset();
                start = i + 1;
            }
        }
        partial.write(bytes, start, bytes.length - start);
        if (partial.size() > LINE_MAX) {
            throw new ProtocolException("a line of the event stream exceeds 1 MiB");
        }
    }

    private void accept(String line) {
        received = now();
        if (line.startsWith("event:")) {
            kind = line.substring("event:".length()).strip();
            started |= kind.equals("state"); // No event is missed after the first "state" event.
        } else if (line.startsWith("data:") && started && !IGNORED.contains(kind)) {
            String data = line.substring("data:".length());
            String name = NAMED.contains(kind) ? new Fields(Fields.parse(data)).text("lock_id") : "";
            // A name with "%" may be the escaped form of invalid UTF-8, which only a listing finds.
            boolean named = !name.isEmpty() && !name.contains("%");
            if (!named || covers.test(name)) {
                changes.add(named && changes.size() < BATCH_MAX ? name : EVERYTHING);
            }
        }
    }
}
