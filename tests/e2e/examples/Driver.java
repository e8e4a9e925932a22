// Runs docs/examples/Hold.java as a service. tests/e2e/lib/example_table.py describes the protocol.
import java.io.FileInputStream;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

public class Driver {
    static void work(String token, Hold.Check check) throws Exception {
        check.run();
        System.out.println("begin " + token);
        try (var control = new FileInputStream("control")) {
            int order = control.read();
            for (; order == 'l'; Thread.sleep(10)) check.run();
            if (order == 'f') throw new Exception("the work failed");
            if (order == 'c') Thread.currentThread().interrupt();
        }
        java.util.concurrent.locks.LockSupport.parkNanos(1_000_000);
        System.out.println("end " + token);
    }

    static void workInChild(String token) throws Exception {
        new ProcessBuilder("./work", token).inheritIO().start().onExit().join();
    }

    static void callWithTimeouts() throws Exception {
        var pool = Executors.newSingleThreadExecutor();
        Callable<Void> call = () -> {
            Hold.withLock("job", Driver::work);
            return null;
        };
        while (System.in.read() >= 0) {
            if (pool.invokeAll(List.of(call), 1, TimeUnit.SECONDS).get(0).isCancelled()) System.out.println("timeout");
            pool.submit(() -> System.out.println("returned"));
        }
        System.exit(0);
    }

    public static void main(String[] args) throws Exception {
        if (args[0].equals("timeout")) callWithTimeouts();
        int tasks = Integer.parseInt(args[0]), rounds = Integer.parseInt(args[1]);
        var pool = Executors.newFixedThreadPool(tasks);
        var futures = new ArrayList<Future<?>>();
        for (int i = 0; i < tasks * rounds; i++) {
            futures.add(pool.submit(() -> {
                try {
                    if (args.length > 2) Hold.withLock("job", Driver::workInChild);
                    else Hold.withLock("job", Driver::work);
                } catch (Exception error) {
                    System.out.println("error " + error);
                }
            }));
        }
        // Each line of input cancels all tasks.
        Executors.newSingleThreadExecutor().submit(() -> {
            while (System.in.read() >= 0) {
                futures.forEach(future -> future.cancel(true));
                System.out.println("canceled");
            }
            return null;
        });
        pool.shutdown();
        pool.awaitTermination(1, TimeUnit.HOURS);
        System.out.println("idle");
    }
}
