package holdfast;

import static holdfast.Clock.MILLISECOND;
import static holdfast.Clock.SECOND;
import static holdfast.Clock.now;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.ConnectException;
import java.net.InetAddress;
import java.net.URI;
import java.net.UnknownHostException;
import java.net.http.HttpClient;
import java.net.http.HttpConnectTimeoutException;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.net.http.HttpTimeoutException;
import java.time.Duration;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.ReentrantLock;

/** Sends single requests to one gateway URL, and replaces its connections after a failure. */
final class Gateway {
    private static final long IDLE_MAX = 30 * SECOND; // Below the usual timeouts of NAT devices and load balancers.
    private static final long PROBE_INTERVAL = 2 * SECOND;

    final String url;

    private final URI uri;
    private final Trust trust;
    private final Workers workers;
    private final ReentrantLock mutex = new ReentrantLock();
    private Connections current;
    private long lastUse;
    private int address;
    private boolean closed;

    Gateway(String text, Trust trust, Workers workers) {
        this.trust = trust;
        this.workers = workers;
        url = text.strip().replaceAll("/+$", "");
        uri = url.matches("https?://[^?#\\s]+") ? URI.create(url) : null;
        if (uri == null || uri.getHost() == null || uri.getPort() > 65_535) {
            throw new IllegalArgumentException("invalid gateway URL \"" + url
                + "\": expected http://HOST:PORT or https://HOST:PORT, without underscores in HOST");
        }
    }

    /** Returns a reference that the caller must close. */
    Connections connect() throws IOException {
        long time = now();
        mutex.lock();
        try {
            if (closed) {
                throw new IOException("the client is closed");
            }
            if (time - lastUse > IDLE_MAX) {
                discard(current, null);
            }
            if (current == null) {
                current = new Connections(base(), trust.forHost(uri.getHost()));
            }
            lastUse = time;
            return current.retain();
        } catch (UncheckedIOException e) {
            throw e.getCause();
        } finally {
            mutex.unlock();
        }
    }

    /** HttpClient connects only to the first address of a name, so the others need a URL of their own. */
    private String base() throws UnknownHostException {
        if (address > 0) {
            InetAddress[] addresses = InetAddress.getAllByName(uri.getHost());
            address %= addresses.length;
            if (address > 0) {
                String host = addresses[address].getHostAddress();
                return uri.getScheme() + "://" + (host.contains(":") ? "[" + host + "]" : host)
                    + (uri.getPort() < 0 ? "" : ":" + uri.getPort()) + uri.getRawPath();
            }
        }
        return url;
    }

    /** One URL can lead to several gateways, and a retry must be able to reach another. */
    void discard(Connections failed, Throwable cause) {
        mutex.lock();
        try {
            if (failed != null && failed == current) {
                current = null;
                failed.close();
                if (cause instanceof ConnectException || cause instanceof HttpConnectTimeoutException) {
                    address++;
                } else if (!failed.responded && !Trust.isUntrusted(cause)) {
                    address = 0; // A proxy may accept only requests that name the host.
                }
            }
        } finally {
            mutex.unlock();
        }
    }

    void close() {
        mutex.lock();
        try {
            closed = true;
            discard(current, null);
        } finally {
            mutex.unlock();
        }
    }

    /** Resends a request if the peer may have closed an idle connection, or if the CA may have been rotated. */
    Response exchange(String path, String authorization, Fields body, long timeout)
            throws IOException, InterruptedException {
        long end = now() + timeout;
        boolean resent = false;
        boolean reloaded = false;
        while (true) {
            Connections connections = connect();
            boolean mayResend = connections.responded && !resent;
            try (connections) {
                boolean silent = body != null && body.has("wait") && !body.has("wait_id");
                Response response = send(connections.http, connections.request(path, authorization, body), end, silent);
                int status = response.status;
                if (status >= 500 || status == 408 || path.equals(WaitLease.PATH) && (status == 404 || status == 405)) {
                    discard(connections, null);
                }
                connections.responded = true;
                if (status != 408 || !mayResend) {
                    response.retried = resent;
                    return response;
                }
            } catch (IOException e) {
                discard(connections, e);
                if (Trust.isUntrusted(e) && !reloaded && trust.reload()) {
                    reloaded = true;
                    continue;
                }
                if (!mayResend || e instanceof HttpTimeoutException) {
                    throw e;
                }
            }
            resent = true;
        }
    }

    private Response send(HttpClient http, HttpRequest.Builder builder, long end, boolean silent)
            throws IOException, InterruptedException {
        long sent = now();
        long timeout = Math.max(end - sent, MILLISECOND);
        HttpRequest request = builder.timeout(Duration.ofNanos(timeout)).build();
        var body = new BoundedBody();
        Future<?> timer = workers.after(timeout, () -> body.abort(new HttpTimeoutException("response timed out")));
        try {
            HttpResponse.BodyHandler<String> handler = info -> body;
            return new Response(silent ? probe(http.sendAsync(request, handler)) : http.send(request, handler), sent);
        } finally {
            timer.cancel(false);
        }
    }

    /** An acquire that waits without a wait lease is silent, so readiness probes detect a frozen gateway. */
    private <T> T probe(Future<T> pending) throws IOException, InterruptedException {
        try {
            int missed = 0;
            while (missed < 2 || pending.isDone()) {
                try {
                    return pending.get(PROBE_INTERVAL, TimeUnit.NANOSECONDS);
                } catch (TimeoutException e) {
                    missed = isReady() ? 0 : missed + 1;
                }
            }
            throw new HttpTimeoutException("the gateway failed two readiness probes");
        } catch (ExecutionException e) {
            throw e.getCause() instanceof IOException cause ? cause : new IOException(e.getCause());
        } finally {
            pending.cancel(true); // Disconnecting cancels the wait.
        }
    }

    private boolean isReady() throws InterruptedException {
        try {
            return exchange("/readyz", null, null, PROBE_INTERVAL).status < 500;
        } catch (IOException e) {
            return false;
        }
    }
}
