package holdfast;

import static holdfast.Clock.SECOND;
import static holdfast.Clock.now;

import java.io.IOException;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.Flow;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;

/** Collects the names that one event stream reports as changed. */
final class EventStream implements Flow.Subscriber<String> {
    /** In a set of changes, requests a read of all names. */
    static final String EVERYTHING = "";

    private static final int BATCH_MAX = 16; // With more changed names, a listing is cheaper.
    private static final long SILENCE_MAX = 20 * SECOND; // A gateway sends a heartbeat every 15 seconds.
    private static final Set<String> IGNORED = Set.of("renewed", "queued", "refused", "delay_over", "cluster");
    private static final Set<String> NAMED = Set.of("granted", "converted", "ended", "noted", "written", "removed");

    private final Predicate<String> covers;
    private final Set<String> changes = new HashSet<>();
    private long received = now();
    private String kind = "";
    private boolean started;

    EventStream(Predicate<String> covers) {
        this.covers = covers;
    }

    HttpResponse.BodySubscriber<String> subscribe(HttpResponse.ResponseInfo info) {
        String type = info.headers().firstValue("Content-Type").orElse("");
        if (info.statusCode() != 200 || !type.startsWith("text/event-stream")) {
            return new BoundedBody();
        }
        return HttpResponse.BodySubscribers.fromLineSubscriber(this, stream -> null, StandardCharsets.UTF_8, null);
    }

    /** Waits briefly for changes, and returns those since the last call. */
    synchronized Set<String> take() throws IOException, InterruptedException {
        if (changes.isEmpty()) {
            TimeUnit.NANOSECONDS.timedWait(this, Clock.TICK);
        }
        if (now() - received > SILENCE_MAX) {
            throw new IOException("the event stream was silent for 20 seconds");
        }
        Set<String> taken = Set.copyOf(changes);
        changes.clear();
        return taken;
    }

    @Override
    public void onSubscribe(Flow.Subscription subscription) {
        subscription.request(Long.MAX_VALUE);
    }

    @Override
    public synchronized void onNext(String line) {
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
                notifyAll();
            }
        }
    }

    @Override
    public void onError(Throwable error) {
        onComplete(); // The future of the response reports the cause.
    }

    @Override
    public synchronized void onComplete() {
        notifyAll();
    }
}
