package holdfast;

import static holdfast.Clock.MILLISECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(300)
class TimerTest {
    @Test
    void failingTaskIsRetriedAndDelaysNoOther() throws Exception {
        var timer = new Timer(Thread::new);
        var ran = new CopyOnWriteArrayList<String>();
        var failing = timer.schedule(0, () -> {
            if (ran.isEmpty()) {
                throw new OutOfMemoryError("injected");
            }
            ran.add("retried");
        });
        timer.schedule(100 * MILLISECOND, () -> ran.add("other"));
        timer.schedule(Clock.FOREVER, () -> ran.add("cancelled")).cancel(false);
        timer.schedule(Clock.FOREVER, () -> ran.add("at close"));
        failing.get();
        timer.close();
        assertEquals(List.of("other", "retried", "at close"), ran);
    }

    @Test
    void failedThreadStartAffectsOnlyOneCall() throws Exception {
        var starts = new AtomicInteger();
        var runs = new AtomicInteger();
        var timer = new Timer(task -> {
            if (starts.incrementAndGet() == 1) {
                throw new OutOfMemoryError("injected");
            }
            return new Thread(task);
        });
        assertThrows(OutOfMemoryError.class, () -> timer.schedule(0, runs::incrementAndGet));
        timer.schedule(0, runs::incrementAndGet).get();
        timer.close();
        assertEquals(1, runs.get());
    }
}
