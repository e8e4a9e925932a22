import holdfast.HoldfastClient;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Clock;
import java.time.Duration;
import net.javacrumbs.shedlock.core.LockConfiguration;

/** A service that schedules a task by a skewed clock. The task blocks while the file "hold-PERIOD" exists. */
final class Replica {
    private static final long PERIOD_MS = 10_000;
    private static final Duration AT_LEAST = Duration.ofSeconds(6);
    private static final Duration TTL = Duration.ofSeconds(7);

    private Replica() {
    }

    public static void main(String[] args) throws InterruptedException {
        var clock = Clock.offset(Clock.systemUTC(), Duration.ofMillis(Long.parseLong(args[0])));
        var provider = HoldfastLockProvider.interrupting(HoldfastClient.create(), "shop").withTtl(TTL);
        for (long period = clock.millis() / PERIOD_MS + 1; true; period++) {
            Thread.sleep(Math.max(0, period * PERIOD_MS - clock.millis()));
            var lock = provider.lock(new LockConfiguration(clock.instant(), "report", Duration.ofHours(1), AT_LEAST));
            System.out.println((lock.isPresent() ? "ran " : "skipped ") + period);
            if (lock.isPresent()) {
                while (Files.exists(Path.of(args[1], "hold-" + period))) {
                    Thread.sleep(20);
                }
                lock.get().unlock();
            }
        }
    }
}
