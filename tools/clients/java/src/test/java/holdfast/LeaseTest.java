package holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.time.Instant;
import java.util.List;
import org.junit.jupiter.api.Test;

class LeaseTest extends GatewayFixture {
    @Test
    void lossInterruptsTheHolder() throws Exception {
        HeldLock lock = client.lock(name, LONG.atMost(Duration.ofMillis(200)));
        lock.interruptOnLoss();
        assertThrows(InterruptedException.class, () -> Thread.sleep(HOUR.toMillis()));
        assertTrue(lock.awaitLoss());
        assertThrows(LockLostException.class, lock::close);
    }

    @Test
    void releaseIsNotALoss() throws Exception {
        HeldLock lock = client.lock(name, LONG);
        lock.interruptOnLoss();
        lock.close();
        lock.close();
        assertFalse(lock.awaitLoss());
    }

    @Test
    void extendedMinimumHoldTimeSurvivesACrashOrARelease() throws Exception {
        for (LockOptions options : List.of(LONG, LONG.atLeast(HOUR))) {
            HeldLock lock = client.lock(name, options);
            lock.extendAtLeast(Duration.ofHours(5));
            assertEquals(5, hoursLeft(), 0.5);
            lock.extendAtLeast(HOUR);
            lock.close();
            assertEquals(5, hoursLeft(), 0.5);
            breakLock();
        }
    }

    @Test
    void unpairedSurrogateIsRejected() {
        assertThrows(IllegalArgumentException.class, () -> client.lock("\ud800"));
        assertThrows(IllegalArgumentException.class, () -> client.get("\ud800"));
    }

    @Test
    void unpairedSurrogatesHaveTheSameKeysAsInOtherClients() {
        assertEquals("%ED%A0%80", HoldfastClient.key("\ud800"));
        assertEquals("%ED%BF%BF%F0%9F%98%80%2Elock", HoldfastClient.key("\udfff\ud83d\ude00.lock"));
    }

    private double hoursLeft() throws InterruptedException {
        Instant expiry = client.get(name).orElseThrow().expiresAt().orElseThrow();
        return Duration.between(Instant.now(), expiry).toMinutes() / 60.0;
    }
}
