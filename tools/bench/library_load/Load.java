import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import holdfast.HoldfastClient;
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
import java.util.ArrayList;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/** The Java loads of tools/bench/libraries.py. libraries_bench/measure.py describes the input and output. */
final class Load {
    private static final int WARMUP_THREADS = 64;

    /** Acquires and releases one lock. */
    interface Cycle {
        void run(String name) throws Exception;
    }

    private Load() {
    }

    public static void main(String[] args) throws Exception {
        Path caFile = Path.of(System.getenv("CA_FILE"));
        runRounds(switch (args[0]) {
            case "bare" -> bare(args[1], caFile);
            case "library" -> library(args[1], caFile);
            default -> throw new IllegalArgumentException("unknown mode " + args[0] + "; use bare or library");
        });
    }

    /** Runs one round per line of input. The system property "threads" sets the concurrency after the first. */
    static void runRounds(Cycle cycle) throws Exception {
        int threads = WARMUP_THREADS;
        var pool = Executors.newCachedThreadPool();
        try (var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))) {
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                long cpu = cpuNanos();
                long start = System.nanoTime();
                long end = start + (long) (1e9 * Double.parseDouble(line));
                var loops = new ArrayList<Callable<Long>>();
                for (int i = 0; i < threads; i++) {
                    String name = "bench/" + ProcessHandle.current().pid() + "-" + i;
                    loops.add(() -> repeat(cycle, name, end));
                }
                long cycles = 0;
                for (var loop : pool.invokeAll(loops)) {
                    cycles += loop.get();
                }
                System.out.println(cycles + " " + (System.nanoTime() - start) / 1e9 + " " + (cpuNanos() - cpu) / 1e9);
                threads = Integer.getInteger("threads", 1);
            }
        } finally {
            pool.shutdownNow();
        }
    }

    private static long repeat(Cycle cycle, String name, long endNanos) throws Exception {
        long cycles = 0;
        do {
            cycle.run(name);
            cycles++;
        } while (System.nanoTime() - endNanos < 0);
        return cycles;
    }

    private static long cpuNanos() {
        return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toNanos();
    }

    private static Cycle library(String url, Path caFile) {
        var client = HoldfastClient.builder().url(url).caFile(caFile).build();
        return name -> client.lock(name).close();
    }

    private static Cycle bare(String url, Path caFile) throws IOException, GeneralSecurityException {
        var http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).sslContext(trust(caFile)).build();
        URI acquire = URI.create(url + "/locks/acquire");
        URI release = URI.create(url + "/locks/release");
        return name -> {
            var body = new JsonObject();
            body.addProperty("lock_id", name);
            body.addProperty("owner_id", "bare");
            body.addProperty("ttl", 30);
            body.add("token", post(http, acquire, body).get("token"));
            body.remove("ttl");
            post(http, release, body);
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
