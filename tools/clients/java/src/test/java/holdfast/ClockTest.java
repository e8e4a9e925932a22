package holdfast;

import static holdfast.Clock.SECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;

class ClockTest {
    private final Clock clock = new Clock();

    @Test
    void uptimeRevealsASuspendAndOverridesTheWallClock() {
        long start = clock.sample(SECOND, 1000 * SECOND, 50 * SECOND);
        assertEquals(start + SECOND, clock.sample(2 * SECOND, 5000 * SECOND, 51 * SECOND));
        assertEquals(start + 62 * SECOND, clock.sample(3 * SECOND, 5001 * SECOND, 112 * SECOND));
    }

    @Test
    void withoutUptimeOnlyForwardStepsCountAsASuspend() {
        long start = clock.sample(SECOND, 1000 * SECOND, 0);
        assertEquals(start + SECOND, clock.sample(2 * SECOND, 500 * SECOND, 0));
        assertEquals(start + 62 * SECOND, clock.sample(3 * SECOND, 561 * SECOND, 0));
    }
}
