import holdfast.HoldfastClient;
import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import java.util.Scanner;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;

/** Calls the ShedLock provider for each line of input, and prints the result. Durations are in milliseconds. */
final class Commands {
    private final Scanner input = new Scanner(System.in);
    private HoldfastClient client = HoldfastClient.builder().timeout(Duration.ofMinutes(1)).build();
    private SimpleLock lock;
    private SimpleLock previous;

    public static void main(String[] args) {
        var commands = new Commands();
        while (commands.input.hasNext()) {
            try {
                System.out.println(commands.run(commands.input.next()));
            } catch (InterruptedException | RuntimeException e) {
                System.out.println(e.getClass().getSimpleName() + " " + e.getMessage());
            }
        }
    }

    private String run(String command) throws InterruptedException {
        switch (command) {
            case "lock" -> {
                var task = new LockConfiguration(Instant.now(), input.next(), duration(), duration());
                return store(new HoldfastLockProvider(client, "shop", duration()).lock(task));
            }
            case "extend" -> {
                return store(lock.extend(duration(), duration()));
            }
            case "unlock" -> lock.unlock();
            case "unlock-previous" -> previous.unlock();
            case "sleep" -> Thread.sleep(input.nextLong());
            case "timeout" -> client = HoldfastClient.builder().timeout(duration()).build();
            default -> throw new IllegalArgumentException("unknown command " + command);
        }
        return "ok";
    }

    private Duration duration() {
        return Duration.ofMillis(input.nextLong());
    }

    private String store(Optional<SimpleLock> result) {
        previous = lock;
        lock = result.orElse(lock);
        return result.isPresent() ? "ok" : "empty";
    }
}
