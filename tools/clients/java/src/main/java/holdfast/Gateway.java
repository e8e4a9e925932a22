package holdfast;

import static holdfast.Clock.now;

import java.io.IOException;
import java.net.SocketTimeoutException;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.function.Predicate;

/** Sends single requests to one gateway URL, on the calling thread. */
final class Gateway {
    final String url;
    final Addresses addresses;

    private final Trust trust;
    private final Connections connections;
    private final String basePath;
    private final String commonHeaders;

    Gateway(String text, Trust trust, Workers workers) {
        this.trust = trust;
        url = text.strip().replaceAll("/+$", "");
        URI uri = url.matches("https?://[^?#\\s]+") ? URI.create(URI.create(url).toASCIIString()) : null;
        if (uri == null || uri.getHost() == null || uri.getPort() > 65_535) {
            throw new IllegalArgumentException("invalid gateway URL \"" + url
                + "\": expected http://HOST:PORT or https://HOST:PORT, without underscores in HOST");
        }
        boolean secure = uri.getScheme().equals("https");
        int defaultPort = secure ? 443 : 80;
        int port = uri.getPort() < 0 ? defaultPort : uri.getPort();
        String host = uri.getHost().replace("[", "").replace("]", "");
        addresses = Addresses.of(host);
        connections = new Connections(host, port, secure ? trust : null, addresses, workers, Connections.IDLE_TIME_MAX);
        basePath = uri.getRawPath();
        commonHeaders = "Host: " + uri.getHost() + (port == defaultPort ? "" : ":" + port)
            + "\r\nUser-Agent: holdfast-java/2.0.0\r\n";
    }

    void close() {
        connections.close();
    }

    /**
     * Sends a POST, or a GET if the body is null. It sends the request again if the peer may have closed an idle
     * connection. The first one may have taken effect, so the response is then marked as retried.
     */
    Response exchange(String path, String authorization, Fields body, long timeout)
            throws IOException, InterruptedException {
        long end = now() + timeout;
        byte[] request = encode(path, authorization, body);
        checkInterrupt();
        Link idle = connections.reuse();
        if (idle != null) {
            try {
                Response response = send(idle, path, request, end);
                if (response.status != 408) {
                    return response;
                }
            } catch (IOException e) {
                if (e instanceof SocketTimeoutException || now() >= end) {
                    throw e;
                }
            }
        }
        Response response = send(connect(end), path, request, end);
        response.retried = idle != null;
        return response;
    }

    /** Requests an event stream, without waiting for the response. The caller must close the result. */
    EventStream subscribe(String path, String authorization, long timeout, Predicate<String> covers)
            throws IOException, InterruptedException {
        long end = now() + timeout;
        Link link = connect(end); // An idle connection could be stale, which a watch would report as an outage.
        EventStream stream = null;
        try {
            stream = new EventStream(connections, link, link.send(encode(path, authorization, null), end), end, covers);
            return stream;
        } finally {
            if (stream == null) {
                connections.release(link);
            }
        }
    }

    /** An interrupt surfaces as an IOException of the socket, and must not count as a failure of the gateway. */
    static void checkInterrupt() throws InterruptedException {
        if (Thread.interrupted()) {
            throw new InterruptedException("the request to the gateway was interrupted");
        }
    }

    /** Connects a second time if the certificate is not trusted, because the CA may have been rotated. */
    private Link connect(long end) throws IOException, InterruptedException {
        for (boolean reloaded = false; ; reloaded = true) {
            try {
                return connections.connect(Math.min(end, now() + Call.ATTEMPT_MAX)); // Excludes a poll's wait.
            } catch (IOException e) {
                checkInterrupt();
                if (reloaded || !Trust.isUntrusted(e) || !trust.reload()) {
                    throw e;
                }
            }
        }
    }

    private byte[] encode(String path, String authorization, Fields body) {
        byte[] content = body == null ? new byte[0] : body.toString().getBytes(StandardCharsets.UTF_8);
        var text = new StringBuilder(256).append(body == null ? "GET " : "POST ").append(basePath).append(path)
            .append(" HTTP/1.1\r\n").append(commonHeaders);
        if (authorization != null) {
            text.append("Authorization: ").append(authorization).append("\r\n");
        }
        if (body != null) {
            text.append("Content-Type: application/json\r\nContent-Length: ").append(content.length).append("\r\n");
        }
        byte[] head = text.append("\r\n").toString().getBytes(StandardCharsets.US_ASCII);
        byte[] request = Arrays.copyOf(head, head.length + content.length);
        System.arraycopy(content, 0, request, head.length, content.length);
        return request;
    }

    private Response send(Link link, String path, byte[] request, long end) throws IOException, InterruptedException {
        try {
            long sent = now();
            ResponseParser parser = link.send(request, Math.min(end, sent + Call.ATTEMPT_MAX));
            link.requireResponse(end);
            int status = parser.status();
            if (status >= 500 || status == 408 || path.equals(WaitLease.PATH) && (status == 404 || status == 405)) {
                connections.discard(link, status != 408);
            }
            return new Response(parser, sent);
        } catch (IOException e) {
            checkInterrupt();
            connections.discard(link, e instanceof SocketTimeoutException);
            throw e;
        } finally {
            connections.release(link); // Without a response, this disconnects.
        }
    }
}
