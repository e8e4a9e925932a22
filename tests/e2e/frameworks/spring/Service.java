import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.atomic.AtomicBoolean;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/**
 * A Spring application that tries to run "sh work" once per second. The test generates Locks, which has the guide's
 * beans. The arguments are lockAtLeastFor in seconds, and the bean to create first: "scheduler" or "client".
 */
final class Service {
    @Bean
    ThreadPoolTaskScheduler taskScheduler() {
        var scheduler = new ThreadPoolTaskScheduler();
        scheduler.setWaitForTasksToCompleteOnShutdown(true);
        scheduler.setAwaitTerminationSeconds(600);
        return scheduler;
    }

    public static void main(String[] args) {
        var atLeast = Duration.ofSeconds(Long.parseLong(args[0]));
        // Spring destroys independent beans in the reverse order of their creation.
        var context = args[1].equals("scheduler") ? new AnnotationConfigApplicationContext(Service.class, Locks.class)
                : new AnnotationConfigApplicationContext(Locks.class, Service.class);
        context.registerShutdownHook();
        var executor = new DefaultLockingTaskExecutor(context.getBean(LockProvider.class));
        context.getBean(ThreadPoolTaskScheduler.class).scheduleWithFixedDelay(() -> {
            var ran = new AtomicBoolean();
            Runnable task = () -> {
                ran.set(true);
                work();
            };
            var configuration = new LockConfiguration(Instant.now(), "report", Duration.ofHours(1), atLeast);
            executor.executeWithLock(task, configuration);
            System.out.println(ran.get() ? "task finished" : "task skipped");
        }, 1000);
    }

    /** A worker is a thread here, so a killed command ends the task with an Error, as a full heap would. */
    private static void work() {
        try {
            if (new ProcessBuilder("sh", "work").inheritIO().start().waitFor() != 0) {
                throw new Error("the worker was killed");
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        } catch (InterruptedException e) {
            throw new IllegalStateException("the task was interrupted", e);
        }
    }
}
