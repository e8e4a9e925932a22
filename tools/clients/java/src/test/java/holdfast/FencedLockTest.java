package holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

class FencedLockTest extends GatewayFixture {
    private int counter;

    @Test
    void onlyTheLastUnlockReleases() throws Exception {
        FencedLock lock = client.asLock(name, LONG);
        lock.lock();
        assertTrue(client.asLock(name).tryLock());
        lock.unlock();
        assertEquals(lock.token(), client.get(name).orElseThrow().token());
        assertFalse(new Task<>(() -> lock.tryLock() || lock.tryLock(-1, TimeUnit.DAYS)).get());
        assertInstanceOf(IllegalMonitorStateException.class, new Task<>(Executors.callable(lock::unlock)).failure());
        lock.unlock();
        assertTrue(client.get(name).isEmpty());
        assertThrows(IllegalMonitorStateException.class, lock::token);
    }

    @Test
    void sharedHoldDoesNotPassForAnExclusiveOne() {
        client.asLock(name, LONG.shared(true)).lock();
        assertThrows(IllegalStateException.class, client.asLock(name)::lock);
    }

    @Test
    void reentryAndEveryUnlockReportALoss() throws Exception {
        FencedLock lock = client.asLock(name, LONG);
        lock.lock();
        lock.lock();
        breakLock();
        assertThrows(LockLostException.class, () -> lock.held().setNote("renew now"));
        assertFalse(lock.isHeldByCurrentThread());
        assertThrows(LockLostException.class, lock::lock);
        assertThrows(LockLostException.class, lock::unlock);
        assertThrows(LockLostException.class, lock::unlock);
        assertTrue(lock.tryLock());
    }

    private void lose(FencedLock lock, int holds) {
        for (int i = 0; i < holds; i++) {
            lock.lock();
        }
        lock.held().hold.markLost(name, "the test has marked it as lost"); // The cluster still has the lock.
    }

    private static void unlockIfHeld(FencedLock lock) {
        if (lock.isHeldByCurrentThread()) {
            lock.unlock();
        }
    }

    @Test
    void threadLocksAgainAfterGuardedUnlocksOfALostLock() throws Exception {
        FencedLock lock = client.asLock(name, LONG);
        List<Callable<Boolean>> acquires = List.of(lock::tryLock, () -> lock.tryLock(1, TimeUnit.HOURS), () -> {
            lock.lock();
            return true;
        }, () -> {
            lock.lockInterruptibly();
            return true;
        });
        for (var acquire : acquires) {
            for (int holds = 1; holds <= 3; holds++) {
                lose(lock, holds);
                long lostToken = lock.token();
                for (int i = 0; i < holds; i++) {
                    unlockIfHeld(lock);
                }
                assertTrue(acquire.call());
                assertTrue(lock.token() > lostToken);
                unlockIfHeld(lock);
                assertTrue(client.get(name).isEmpty());
            }
        }
    }

    @Test
    void everyNestedAcquireReportsALossThatTheThreadHasNotSeen() {
        FencedLock lock = client.asLock(name, LONG);
        lose(lock, 1);
        assertThrows(LockLostException.class, lock::lock);
        assertThrows(LockLostException.class, lock::tryLock);
        assertThrows(LockLostException.class, lock::lockInterruptibly);
        assertThrows(LockLostException.class, lock::unlock);
    }

    @Test
    void oneGuardForSeveralHoldsCostsOneAcquire() {
        FencedLock lock = client.asLock(name, LONG);
        lose(lock, 3);
        unlockIfHeld(lock);
        assertThrows(LockLostException.class, lock::tryLock);
        assertTrue(lock.tryLock());
    }

    @Test
    void acquireAfterALossCompetesWithTheNewHolder() throws Exception {
        FencedLock lock = client.asLock(name, LONG);
        lose(lock, 1);
        assertEquals(200, post("/locks/break", new Fields().put("lock_id", name).put("free", "now").toString()));
        HeldLock successor = client.lock(name, LONG);
        unlockIfHeld(lock);
        assertFalse(lock.tryLock());
        assertEquals(successor.token(), client.get(name).orElseThrow().token());
        assertThrows(LockLostException.class, lock::unlock);
    }

    @Test
    void interruptCancelsLockInterruptiblyButNotLockOrUnlock() throws Exception {
        FencedLock lock = client.asLock(name, LONG);
        lock.lock();
        var cancelled = new Task<>(() -> {
            lock.lockInterruptibly();
            return null;
        });
        await(() -> waiters() == 1);
        cancelled.thread.interrupt();
        assertInstanceOf(InterruptedException.class, cancelled.failure());
        await(() -> waiters() == 0);
        var persistent = new Task<>(() -> {
            lock.lock();
            lock.unlock();
            return Thread.interrupted();
        });
        await(() -> waiters() == 1);
        persistent.thread.interrupt();
        lock.unlock();
        assertTrue(persistent.get());
        await(() -> client.get(name).isEmpty());
    }

    @Test
    void threadsExcludeEachOther() throws Exception {
        FencedLock lock = client.asLock(name, LONG);
        var tasks = new ArrayList<Task<?>>();
        for (int i = 0; i < 20; i++) {
            tasks.add(new Task<>(() -> {
                lock.lock();
                int value = counter;
                Thread.sleep(5);
                counter = value + 1;
                lock.unlock();
                return null;
            }));
        }
        for (var task : tasks) {
            task.get();
        }
        assertEquals(20, counter);
    }
}
