package holdfast;

import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLParameters;

/** A reference-counted HttpClient for one address. Replacing it is the only way to discard its idle connections. */
final class Connections implements AutoCloseable {
    final HttpClient http;
    volatile boolean responded;

    private final String base;
    private final Thread selector;
    private final AtomicInteger references = new AtomicInteger(1);
    private final Map<String, URI> endpoints = new ConcurrentHashMap<>();

    Connections(String base, SSLContext context) {
        this.base = base;
        // No callback blocks, so running them on the selector thread saves a thread switch for each response.
        http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).proxy(HttpClient.Builder.NO_PROXY)
            .executor(Runnable::run).sslContext(context).sslParameters(new SSLParameters()).build();
        selector = http instanceof AutoCloseable ? null : findSelector();
    }

    /** Before Java 21, an HttpClient closes only when it is garbage collected or its thread is interrupted. */
    private Thread findSelector() {
        String text = http.toString();
        String name = "HttpClient-" + text.substring(text.lastIndexOf('(') + 1, text.length() - 1) + "-SelectorManager";
        var threads = new Thread[2 * Thread.activeCount() + 64];
        for (int i = Thread.enumerate(threads) - 1; i >= 0; i--) {
            if (threads[i].getName().equals(name)) {
                return threads[i];
            }
        }
        return null;
    }

    /** Starts to build a POST, or a GET if the body is null. */
    HttpRequest.Builder request(String path, String authorization, Fields body) {
        var request = HttpRequest.newBuilder().header("User-Agent", "holdfast-java/1.0.0");
        if (authorization != null) {
            request.header("Authorization", authorization);
        }
        if (body == null) {
            return request.uri(URI.create(base + path));
        }
        return request.uri(endpoints.computeIfAbsent(path, key -> URI.create(base + key)))
            .header("Content-Type", "application/json").POST(HttpRequest.BodyPublishers.ofString(body.toString()));
    }

    Connections retain() {
        references.incrementAndGet();
        return this;
    }

    @Override
    public void close() {
        if (references.decrementAndGet() > 0) {
            return;
        }
        if (selector != null) {
            selector.interrupt();
        } else if (http instanceof AutoCloseable) {
            try {
                HttpClient.class.getMethod("shutdownNow").invoke(http);
            } catch (ReflectiveOperationException e) {
                throw new AssertionError("a closeable HttpClient has shutdownNow", e);
            }
        }
    }
}
