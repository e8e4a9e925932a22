import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import holdfast.HoldfastClient;
import holdfast.LockOptions;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorCompletionService;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicInteger;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/** The Java loads of tools/bench/libraries.py. libraries_bench/worker.py describes the input and output. */
final class Load {
    private static final int THREADS = 64;
    private static final int CONTENDERS = 16;
    /** The first holds are long, so that the queue fills and a second holder would overlap. */
    private static final int FIRST_HOLDS_MS = 2;
    private static final String NAME = "bench/" + ProcessHandle.current().pid();
    private static final ExecutorService POOL = Executors.newCachedThreadPool(task -> {
        var thread = new Thread(task);
        thread.setDaemon(true); // An exception in the main thread must end the process.
        return thread;
    });

    /** A client of a lock service. Closing the result releases the lock. */
    interface Client {
        AutoCloseable acquire(String name, boolean mayWait) throws Exception;
    }

    private record Hold(int contender, long startNanos, long endNanos) {
    }

    private Load() {
    }

    public static void main(String[] args) throws Exception {
        Path caFile = Path.of(System.getenv("CA_FILE"));
        runRounds(() -> switch (args[0]) {
            case "bare" -> bare(args[1], caFile);
            case "library" -> library(args[1], caFile);
            default -> throw new IllegalArgumentException("unknown mode " + args[0] + "; use bare or library");
        });
    }

    /** Runs one round per line of input. */
    static void runRounds(Callable<Client> connect) throws Exception {
        Client shared = connect.call();
        var unshared = new ArrayList<Client>();
        try (var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))) {
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                String[] words = line.split(" ");
                double amount = Double.parseDouble(words[1]);
                System.out.println(switch (words[0]) {
                    case "cycles" -> cycles(shared, 1, amount);
                    case "threads" -> cycles(shared, THREADS, amount);
                    case "handoffs" -> handoffs(Collections.nCopies(CONTENDERS, shared), amount);
                    case "handoffs-unshared" -> {
                        while (unshared.size() < CONTENDERS) {
                            unshared.add(connect.call());
                        }
                        yield handoffs(unshared, amount);
                    }
                    default -> throw new IllegalArgumentException("unknown workload " + words[0]);
                });
            }
        }
    }

    /** Runs the loops concurrently, and throws as soon as one of them fails. */
    private static <T> List<T> runAll(List<Callable<T>> loops) throws Exception {
        var completions = new ExecutorCompletionService<T>(POOL);
        loops.forEach(completions::submit);
        var results = new ArrayList<T>();
        while (results.size() < loops.size()) {
            results.add(completions.take().get());
        }
        return results;
    }

    private static String cycles(Client client, int threads, double seconds) throws Exception {
        long start = System.nanoTime();
        var loops = new ArrayList<Callable<Long>>();
        for (int i = 0; i < threads; i++) {
            String name = NAME + "-" + i;
            loops.add(() -> {
                long count = 0;
                do {
                    client.acquire(name, false).close();
                    count++;
                } while (System.nanoTime() - start < 1e9 * seconds);
                return count;
            });
        }
        long count = runAll(loops).stream().mapToLong(Long::longValue).sum();
        return count + " " + (System.nanoTime() - start) / 1e9;
    }

    private static String handoffs(List<Client> clients, double amount) throws Exception {
        long origin = System.nanoTime();
        var count = new AtomicInteger();
        var loops = new ArrayList<Callable<List<Hold>>>();
        for (int i = 0; i < CONTENDERS; i++) {
            int contender = i;
            loops.add(() -> {
                var holds = new ArrayList<Hold>();
                while (count.get() < amount) {
                    AutoCloseable lock = clients.get(contender).acquire(NAME, true);
                    long start = System.nanoTime();
                    if (count.incrementAndGet() <= CONTENDERS) {
                        Thread.sleep(FIRST_HOLDS_MS);
                    }
                    holds.add(new Hold(contender, start - origin, System.nanoTime() - origin));
                    lock.close();
                }
                return holds;
            });
        }
        var numbers = new StringBuilder();
        runAll(loops).stream().flatMap(List::stream).forEach(hold -> numbers.append(
                hold.contender() + " " + hold.startNanos() / 1e9 + " " + hold.endNanos() / 1e9 + " "));
        return numbers.toString();
    }

    private static Client library(String url, Path caFile) {
        var client = HoldfastClient.builder().url(url).caFile(caFile).build();
        var waiting = LockOptions.defaults().waitFor(Duration.ofHours(1));
        return (name, mayWait) -> mayWait ? client.lock(name, waiting) : client.lock(name);
    }

    private static Client bare(String url, Path caFile) throws IOException, GeneralSecurityException {
        var http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).sslContext(trust(caFile)).build();
        URI acquire = URI.create(url + "/locks/acquire");
        URI release = URI.create(url + "/locks/release");
        return (name, mayWait) -> {
            var body = new JsonObject();
            body.addProperty("lock_id", name);
            body.addProperty("owner_id", "bare");
            body.addProperty("ttl", 30);
            body.add("token", post(http, acquire, body).get("token"));
            body.remove("ttl");
            return () -> post(http, release, body);
        };
    }

    private static JsonObject post(HttpClient http, URI uri, JsonObject body) throws IOException, InterruptedException {
        var request = HttpRequest.newBuilder(uri).header("Content-Type", "application/json")
                .POST(HttpRequest.BodyPublishers.ofString(body.toString())).build();
        var response = http.send(request, HttpResponse.BodyHandlers.ofString());
        if (response.statusCode() != 200) {
            throw new IOException(request + " failed with status " + response.statusCode() + ": " + response.body());
        }
        return JsonParser.parseString(response.body()).getAsJsonObject();
    }

    private static SSLContext trust(Path caFile) throws IOException, GeneralSecurityException {
        var store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        try (var input = Files.newInputStream(caFile)) {
            store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(input));
        }
        var factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        factory.init(store);
        var context = SSLContext.getInstance("TLS");
        context.init(null, factory.getTrustManagers(), null);
        return context;
    }
}
