package holdfast;

import static holdfast.Clock.SECOND;
import static holdfast.Clock.now;
import static holdfast.GatewayFixture.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

class AddressesTest extends TransportFixture {
    private final InetAddress first = InetAddress.getByName("127.0.0.1");
    private final InetAddress second = InetAddress.getByName("127.0.0.2");
    private final AtomicInteger lookups = new AtomicInteger();
    private volatile CompletableFuture<List<InetAddress>> answer = new CompletableFuture<>();
    private final Addresses addresses = new Addresses("locks.test", host -> {
        lookups.incrementAndGet();
        List<InetAddress> found = answer.join();
        if (found.isEmpty()) {
            throw new UnknownHostException("no such name");
        }
        return found.toArray(InetAddress[]::new);
    });

    AddressesTest() throws UnknownHostException {
        resources.add(() -> answer.complete(List.of()));
    }

    private void answer(InetAddress... found) {
        answer = CompletableFuture.completedFuture(List.of(found));
    }

    private List<InetAddress> resolve() throws Exception {
        return addresses.resolve(now() + HOUR);
    }

    @Test
    void firstLookupObeysTheTimeLimitAndAnInterruptAndReportsItsFailure() throws Exception {
        assertEquals("DNS lookup of locks.test timed out",
            assertThrows(UnknownHostException.class, () -> addresses.resolve(now() + SECOND / 10)).getMessage());
        var task = new GatewayFixture.Task<>(this::resolve);
        task.thread.interrupt();
        assertInstanceOf(InterruptedException.class, task.failure());
        answer.complete(List.of());
        assertEquals("DNS lookup of locks.test failed: no such name",
            assertThrows(UnknownHostException.class, this::resolve).getMessage());
    }

    @Test
    void knownAddressesOutliveLookupsThatFailOrHang() throws Exception {
        answer(first);
        assertEquals(List.of(first), resolve());
        answer();
        assertEquals(List.of(first), resolve());
        answer = new CompletableFuture<>();
        for (int i = 0; i < 200; i++) { // Only the first of these calls waits.
            assertEquals(List.of(first), resolve());
        }
        await(() -> lookups.get() == 3);
        answer.complete(List.of(second));
        await(() -> addresses.contains(second));
    }

    @Test
    void connectionIsNotReusedAfterItsNameHasMoved() throws Exception {
        answer(first);
        var pool = pool("locks.test", serve(ScriptedServer::answerAll).port, null, addresses, HOUR);
        pool.release(use(pool.connect(now() + HOUR)));
        answer();
        resolve();
        Link link = pool.reuse();
        assertNotNull(link);
        pool.release(link);
        answer(second);
        await(() -> resolve().equals(List.of(second)));
        assertNull(pool.reuse());
    }

    @Test
    void addressThatHasFailedIsTriedLast() throws Exception {
        answer(second, first);
        var pool = pool("locks.test", serve(ScriptedServer::answerAll).port, null, addresses, HOUR);
        Link link = pool.connect(now() + HOUR);
        assertEquals(List.of(first, second), resolve());
        pool.discard(link, true);
        assertEquals(List.of(second, first), resolve());
    }
}
