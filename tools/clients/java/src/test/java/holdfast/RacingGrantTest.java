package holdfast;

import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** A proxy never completes its response to an acquire. The TTL is an hour, so only a release frees the lock. */
class RacingGrantTest extends GatewayFixture {
    private final CountDownLatch received = new CountDownLatch(1);
    private final CountDownLatch granted = new CountDownLatch(1);
    private HttpServer proxy;
    private String delayed;

    /** With {@code reorder}, the acquire reaches the gateway after the first release. */
    private HoldfastClient connectThroughProxy(boolean reorder) throws IOException {
        proxy = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        proxy.createContext("/", exchange -> {
            String body = new String(exchange.getRequestBody().readAllBytes(), StandardCharsets.UTF_8);
            boolean isAcquire = exchange.getRequestURI().getPath().equals(Acquisition.ONE);
            try {
                if (isAcquire) {
                    delayed = body;
                    received.countDown();
                } else {
                    post(Release.PATH, body);
                }
                if (isAcquire != reorder && granted.getCount() > 0
                        && post(Acquisition.ONE, delayed) == 200) {
                    granted.countDown();
                }
            } catch (InterruptedException e) {
                throw new IOException(e);
            }
            exchange.sendResponseHeaders(200, isAcquire ? 100 : -1);
        });
        proxy.start();
        return connect("http://127.0.0.1:" + proxy.getAddress().getPort());
    }

    @AfterEach
    void stopProxy() {
        if (proxy != null) {
            proxy.stop(0);
        }
    }

    @Test
    void grantBeforeAnInterruptIsReleased() throws Exception {
        interruptAcquire(false);
    }

    @Test
    void grantAfterAnInterruptIsReleased() throws Exception {
        interruptAcquire(true);
    }

    @Test
    void grantBeforeATimeoutIsReleased() throws Exception {
        try (var slow = connectThroughProxy(false)) {
            assertThrows(UnavailableException.class, () -> slow.asLock(name, LONG).tryLock(8, TimeUnit.SECONDS));
            granted.await();
            await(() -> client.get(name).isEmpty());
        }
    }

    private void interruptAcquire(boolean reorder) throws Exception {
        try (var slow = connectThroughProxy(reorder)) {
            var task = new Task<>(() -> slow.lock(name, LONG));
            (reorder ? received : granted).await();
            task.thread.interrupt();
            assertInstanceOf(InterruptedException.class, task.failure());
            granted.await();
            await(() -> client.get(name).isEmpty());
        }
    }
}
