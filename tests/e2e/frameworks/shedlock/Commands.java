import holdfast.HoldfastClient;
import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import java.util.Scanner;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.logging.LogManager;
import java.util.logging.Logger;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockExtender;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;

/**
 * Calls the ShedLock provider for each line of input, and prints the result. Durations are in milliseconds.
 *
 * <p>The commands between "begin" and "end" are a task of ShedLock's executor. "lock" calls a provider that
 * interrupts no thread.
 */
final class Commands {
    private static final Logger LOG = Logger.getLogger(HoldfastLockProvider.class.getName());

    private final Scanner input = new Scanner(System.in);
    private final BlockingQueue<String> logged = new LinkedBlockingQueue<>();
    private HoldfastClient client = HoldfastClient.builder().timeout(Duration.ofMinutes(1)).build();
    private String directory = "shop";
    private boolean interrupt;
    private SimpleLock lock;
    private SimpleLock previous;

    public static void main(String[] args) {
        var commands = new Commands();
        LogManager.getLogManager().reset(); // The test would read the warnings of the client as results.
        LOG.setFilter(entry -> !commands.logged.add(entry.getLevel() + " " + entry.getMessage()));
        commands.serve();
    }

    private void serve() {
        while (input.hasNext()) {
            String command = input.next();
            if (command.equals("end")) {
                return;
            }
            try {
                System.out.println(run(command));
            } catch (InterruptedException | RuntimeException e) {
                System.out.println(e.getClass().getSimpleName() + " " + e.getMessage());
            }
        }
    }

    private String run(String command) throws InterruptedException {
        switch (command) {
            case "lock" -> {
                var task = task();
                var ttl = duration();
                return store(HoldfastLockProvider.nonInterrupting(client, directory).withTtl(ttl).lock(task));
            }
            case "begin", "begin-wrapped" -> {
                var task = task();
                LockProvider provider = provider();
                Runnable body = () -> {
                    System.out.println("began");
                    serve();
                };
                new DefaultLockingTaskExecutor(command.equals("begin") ? provider : wrapped -> provider.lock(wrapped))
                        .executeWithLock(body, task);
            }
            case "next-log" -> {
                return logged.take();
            }
            case "count-log" -> {
                return "ok " + logged.size();
            }
            case "extend-active" -> LockExtender.extendActiveLock(duration(), duration());
            case "interrupt" -> interrupt = input.nextBoolean();
            case "interrupt-without-thread" ->
                HoldfastLockProvider.nonInterrupting(client, directory).withInterruptAtMostFor();
            case "directory" -> directory = input.nextLine().strip();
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

    private LockConfiguration task() {
        return new LockConfiguration(Instant.now(), input.next(), duration(), duration());
    }

    private LockProvider provider() {
        var ttl = duration();
        var provider = HoldfastLockProvider.interrupting(client, directory).withTtl(ttl);
        return interrupt ? provider.withInterruptAtMostFor() : provider;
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
