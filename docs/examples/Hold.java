// Hold a lock while the work runs. Mount with lost=TERM,grace=5s,lost_scope=renewed to stop it after a loss.
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.StandardOpenOption.READ;
import static java.nio.file.StandardOpenOption.WRITE;

import java.io.BufferedReader;
import java.nio.channels.Channels;
import java.nio.channels.FileChannel;
import java.nio.file.Path;

class Hold {
    interface Work { void run(String token) throws Exception; }

    static void withLock(String name, Work work) throws Exception {
        try (var lock = FileChannel.open(Path.of("/locks/.wait=30s/" + name), READ, WRITE)) {
            work.run(new BufferedReader(Channels.newReader(lock, UTF_8)).readLine());
        }
    }
}
