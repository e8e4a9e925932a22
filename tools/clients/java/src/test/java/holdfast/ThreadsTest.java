package holdfast;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.junit.jupiter.api.Test;

class ThreadsTest extends GatewayFixture {
    private static final int WAITERS = Integer.getInteger("waiters", 500);

    private static List<Thread> clientThreads() {
        var threads = new Thread[2 * Thread.activeCount() + 64];
        return Arrays.stream(threads, 0, Thread.enumerate(threads))
            .filter(thread -> thread.getName().equals("holdfast")).toList();
    }

    @Test
    void closeStopsThreadsWaitersAndWatchesButFreesNoLock() throws Exception {
        HeldLock lock = client.lock(name, LONG);
        Watch watch = client.watch(name);
        assertTrue(watch.next().isPresent());
        var waiter = new Task<>(() -> client.lock(name, LONG.waitFor(HOUR)));
        await(() -> waiters() == 1);
        assertFalse(clientThreads().isEmpty());
        assertTrue(clientThreads().stream().allMatch(Thread::isDaemon));
        client.close();
        assertInstanceOf(IllegalStateException.class, waiter.failure());
        assertTrue(watch.next().isEmpty());
        assertThrows(LockLostException.class, lock::close);
        assertThrows(IllegalStateException.class, () -> client.lock(name));
        await(() -> clientThreads().isEmpty());
        try (var other = connect(URL)) {
            await(() -> other.get(name).orElseThrow().waiters() == 0);
        }
    }

    @Test
    void manyWaitersNeedFewThreadsAndConnectionsAndBlockNoRenewal() throws Exception {
        var tasks = new ArrayList<Task<?>>();
        try (HeldLock lock = client.lock(name)) {
            for (int i = 0; i < WAITERS; i++) {
                tasks.add(new Task<>(() -> {
                    client.lock(name, LONG.shared(true).waitFor(HOUR)).close();
                    return null;
                }));
            }
            await(() -> {
                lock.setNote("renewed during the burst");
                return waiters() == WAITERS;
            });
            assertTrue(clientThreads().size() < 50, "too many threads");
            try (var descriptors = Files.list(Path.of("/dev/fd"))) {
                assertTrue(descriptors.count() < 250, "too many descriptors");
            }
        }
        for (var task : tasks) {
            task.get();
        }
    }
}
