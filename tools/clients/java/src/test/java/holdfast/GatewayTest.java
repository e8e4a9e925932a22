package holdfast;

import static holdfast.Clock.SECOND;
import static holdfast.Clock.now;
import static holdfast.GatewayFixture.await;
import static holdfast.ScriptedServer.OK;
import static holdfast.ScriptedServer.read;
import static holdfast.ScriptedServer.write;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.ProtocolException;
import java.net.SocketTimeoutException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;

class GatewayTest extends TransportFixture {
    private static final String STREAM = "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n";

    /** Sends the start, and then one byte every 10 ms for longer than a test may take. */
    private ScriptedServer trickle(String start) throws IOException {
        return serve(socket -> {
            write(socket, start);
            while (true) {
                write(socket, "x");
                Thread.sleep(10);
            }
        });
    }

    private static void assertTimesOut(Gateway gateway, Fields body) {
        assertThrows(SocketTimeoutException.class, () -> gateway.exchange("/", null, body, SECOND / 3));
    }

    @Test
    void requestHasThePathOfTheUrlAndALengthInBytes() throws Exception {
        var requests = new CopyOnWriteArrayList<String>();
        var server = serve(socket -> {
            requests.add(read(socket));
            write(socket, OK);
        });
        gateway("http://127.0.0.1:" + server.port + "/\u00e4/", new Trust(null))
            .exchange("/locks", "Bearer a", new Fields().put("a", "\u00e4"), HOUR);
        assertEquals("POST /%C3%A4/locks HTTP/1.1\r\nHost: 127.0.0.1:" + server.port
            + "\r\nAuthorization: Bearer a\r\nContent-Type: application/json\r\nContent-Length: 10\r\n\r\n"
            + "{\"a\":\"\u00c3\u00a4\"}", requests.get(0).replaceFirst("User-Agent: .*\r\n", ""));
    }

    @Test
    void silentOrTricklingServerCannotExtendTheTimeLimit() throws Exception {
        for (String start : List.of("", "HTTP/1.1 200 OK\r\nA: ", "HTTP/1.1 200 OK\r\n\r\n")) {
            assertTimesOut(gateway("http", trickle(start)), null);
        }
        assertTimesOut(gateway("https", trickle("\u0016\u0003\u0003\u0040\u0000")), null); // A TLS record of 16 KiB.
        for (String scheme : List.of("http", "https")) {
            assertTimesOut(gateway(scheme, serve(ScriptedServer::ignoreAll)), null);
        }
    }

    @Test
    void serverThatDoesNotReadCannotExtendTheTimeLimit() throws Exception {
        assertTimesOut(gateway("http", trickle("")), new Fields().put("note", "x".repeat(12 << 20)));
    }

    @Test
    void interruptCancelsARequestOrHandshakeAndDisconnects() throws Exception {
        for (String scheme : List.of("http", "https")) {
            var server = serve(ScriptedServer::ignoreAll);
            var gateway = gateway(scheme, server);
            var virtual = new GatewayFixture.Task<>(() -> get(gateway));
            var task = new FutureTask<>(() -> get(gateway));
            var platform = new Thread(task);
            platform.start();
            await(() -> server.accepted.size() == 2);
            virtual.thread.interrupt();
            platform.interrupt();
            assertInstanceOf(InterruptedException.class, virtual.failure());
            assertInstanceOf(InterruptedException.class, assertThrows(ExecutionException.class, task::get).getCause());
            await(() -> server.ended.get() == 2);
        }
    }

    @Test
    void closeEndsRequestsInProgressAndLeavesNoSocket() throws Exception {
        var server = serve(socket -> {
            while (read(socket).startsWith("GET / ")) {
                write(socket, OK);
            }
            ScriptedServer.ignoreAll(socket);
        });
        var gateway = gateway("http", server);
        var pending = new GatewayFixture.Task<>(() -> gateway.exchange("/ignored", null, null, HOUR));
        await(() -> server.accepted.size() == 1);
        get(gateway);
        gateway.close();
        assertInstanceOf(IOException.class, pending.failure());
        await(() -> server.ended.get() == 2);
        assertThrows(IOException.class, () -> get(gateway));
        assertEquals(2, server.accepted.size());
    }

    @Test
    void connectionThatWasClosedOrGotInputWhileIdleCarriesNoRequest() throws Exception {
        var server = serve(ScriptedServer::answerAll);
        var gateway = gateway("http", server);
        get(gateway);
        server.accepted.get(0).shutdownOutput();
        assertFalse(get(gateway).retried);
        write(server.accepted.get(1), "HTTP/1.1 409 Conflict\r\nContent-Length: 0\r\n\r\n");
        assertEquals(200, get(gateway).status);
        assertEquals(3, server.accepted.size());
    }

    @Test
    void requestIsResentOnlyOnceAndOnlyAfterReuseAndIsMarkedAsRetried() throws Exception {
        var answers = new Semaphore(2);
        var server = serve(socket -> {
            read(socket);
            if (answers.tryAcquire()) {
                write(socket, OK);
                read(socket);
            }
        });
        var gateway = gateway("http", server);
        assertFalse(get(gateway).retried);
        assertTrue(get(gateway).retried);
        assertThrows(IOException.class, () -> get(gateway));
        assertEquals(3, server.accepted.size());
        assertThrows(IOException.class, () -> get(gateway));
        assertEquals(4, server.accepted.size());
    }

    @Test
    void idleConnectionsAreLimitedInNumberAndTime() throws Exception {
        for (long idleTime : new long[] {HOUR, SECOND / 5}) {
            var server = serve(ScriptedServer::answerAll);
            var pool = pool("127.0.0.1", server.port, null, Addresses.of("127.0.0.1"), idleTime);
            var links = new ArrayList<Link>();
            while (links.size() < Connections.IDLE_COUNT_MAX + 3) {
                links.add(use(pool.connect(now() + HOUR)));
            }
            links.forEach(pool::release);
            await(() -> server.ended.get() == (idleTime == HOUR ? 3 : links.size()));
            assertEquals(idleTime == HOUR, pool.reuse() != null);
        }
    }

    @Test
    void eventStreamOutlivesTheTimeLimitOfItsRequest() throws Exception {
        var late = new CountDownLatch(1);
        var server = serve(socket -> {
            write(socket, STREAM + "event: state\ndata: {}\n\nevent: granted\r\ndata: {\"lock_id\": \"\u00c3");
            late.await();
            write(socket, "\u00a4\"}\r\n\r\n");
            ScriptedServer.ignoreAll(socket);
        });
        long end = now() + 3 * SECOND;
        try (var stream = gateway("http", server).subscribe("/", null, 3 * SECOND, name -> true)) {
            assertNull(stream.open());
            var changes = new HashSet<String>();
            while (changes.size() < 2) {
                if (now() > end) {
                    late.countDown();
                }
                changes.addAll(stream.take());
            }
            assertEquals(Set.of(EventStream.EVERYTHING, "\u00e4"), changes);
        }
        await(() -> server.ended.get() == 1);
    }

    @Test
    void endlessLineEndsAnEventStream() throws Exception {
        var server = serve(socket -> {
            write(socket, STREAM);
            while (true) {
                write(socket, "x".repeat(1 << 16));
            }
        });
        try (var stream = gateway("http", server).subscribe("/", null, HOUR, name -> true)) {
            assertThrows(ProtocolException.class, () -> {
                stream.open();
                while (true) {
                    stream.take();
                }
            });
        }
    }
}
