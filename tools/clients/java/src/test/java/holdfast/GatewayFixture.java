package holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Timeout;

/** A client and a lock name for each test. A variable of their own keeps the tests away from a production cluster. */
@Timeout(300)
abstract class GatewayFixture {
    static final String URL = System.getenv("HOLDFAST_TEST_URL");
    static final Duration HOUR = Duration.ofHours(1);
    static final LockOptions LONG = LockOptions.defaults().ttl(HOUR);

    final String name = "java-" + Names.randomId();
    final HoldfastClient client = URL == null ? null : connect(URL);

    /** A task on a virtual thread, if the JDK has them. */
    static final class Task<T> extends FutureTask<T> {
        final Thread thread;

        Task(Callable<T> work) throws ReflectiveOperationException {
            super(work);
            if (Runtime.version().feature() >= 21) {
                thread = (Thread) Thread.class.getMethod("startVirtualThread", Runnable.class).invoke(null, this);
            } else {
                thread = new Thread(null, this, "task", 256 << 10);
                thread.start();
            }
        }

        Throwable failure() {
            return assertThrows(ExecutionException.class, this::get).getCause();
        }
    }

    @BeforeEach
    void requireGateway() {
        Assumptions.assumeTrue(URL != null, "set HOLDFAST_TEST_URL to the URL of a test gateway");
    }

    @AfterEach
    void closeClient() {
        if (client != null) {
            client.close();
        }
    }

    static HoldfastClient connect(String url) {
        return HoldfastClient.builder().url(url).timeout(Duration.ofMinutes(2)).build();
    }

    static void await(Callable<Boolean> condition) throws Exception {
        while (!condition.call()) {
            Thread.sleep(50);
        }
    }

    /** Sends one request to the gateway, and returns the status of the response. */
    static int post(String path, String body) throws IOException, InterruptedException {
        var transport = new Transport(URL, new Credentials(null, null), new Trust(null), Clock.FOREVER);
        try {
            return transport.gateways.get(0).exchange(path, null, new Fields(Fields.parse(body)), Clock.FOREVER).status;
        } finally {
            transport.close();
        }
    }

    int waiters() throws InterruptedException {
        return client.get(name).orElseThrow().waiters();
    }

    void breakLock() throws Exception {
        assertEquals(200, post("/locks/break", new Fields().put("lock_id", name).toString()));
    }
}
