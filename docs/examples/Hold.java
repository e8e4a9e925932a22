// Hold a lock while the work runs. The mount stops the work after a loss.
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.StandardOpenOption.READ;
import static java.nio.file.StandardOpenOption.WRITE;

import java.io.BufferedReader;
import java.nio.channels.Channels;
import java.nio.channels.FileChannel;
import java.nio.file.Path;
import java.util.concurrent.CompletableFuture;

class Hold {
    interface Check { void run() throws Exception; } // Throws after a loss.
    interface CheckedWork { void run(String token, Check check) throws Exception; }
    interface Work { void run(String token) throws Exception; }

    static void withLock(String name, CheckedWork work) throws Exception {
        var opened = new CompletableFuture<FileChannel>();
        new Thread(() -> { // A virtual thread would occupy its carrier while it waits.
            try {
                opened.complete(FileChannel.open(Path.of("/locks/.wait=30s/" + name), READ, WRITE));
            } catch (Throwable error) {
                opened.completeExceptionally(error);
            }
        }).start();
        try (var lock = opened.join()) { // An interrupted get() would leak the lock.
            work.run(new BufferedReader(Channels.newReader(lock, UTF_8)).readLine(), () -> lock.force(false));
        }
    }

    static void withLock(String name, Work work) throws Exception {
        withLock(name, (token, check) -> work.run(token));
    }
}
