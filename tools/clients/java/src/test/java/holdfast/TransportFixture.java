package holdfast;

import static holdfast.Clock.SECOND;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Timeout;

/** Servers and connections that are closed after each test. These tests need no real gateway. */
@Timeout(120)
abstract class TransportFixture {
    static final long HOUR = 3600 * SECOND;

    final Workers workers = new Workers();
    final List<AutoCloseable> resources = new ArrayList<>(List.of(workers::close));

    ScriptedServer serve(ScriptedServer.Script script) throws IOException {
        var server = new ScriptedServer(script);
        resources.add(server);
        return server;
    }

    Gateway gateway(String url, Trust trust) {
        var gateway = new Gateway(url, trust, workers);
        resources.add(0, gateway::close);
        return gateway;
    }

    Gateway gateway(String scheme, ScriptedServer server) {
        return gateway(scheme + "://127.0.0.1:" + server.port, new Trust(null));
    }

    Connections pool(String host, int port, Trust trust, Addresses addresses, long idleTimeMax) {
        var pool = new Connections(host, port, trust, addresses, workers, idleTimeMax);
        resources.add(0, pool::close);
        return pool;
    }

    static Response get(Gateway gateway) throws IOException, InterruptedException {
        return gateway.exchange("/", null, null, HOUR);
    }

    /** Completes one request, which makes the connection reusable. */
    static Link use(Link link) throws IOException {
        link.send(new byte[] {'\r', '\n', '\r', '\n'}, Clock.now() + HOUR);
        link.requireResponse(Clock.now() + HOUR);
        return link;
    }

    @AfterEach
    void closeResources() throws Exception {
        for (AutoCloseable resource : resources) {
            resource.close();
        }
    }
}
