package holdfast;

import static holdfast.Clock.now;
import static holdfast.ScriptedServer.read;
import static holdfast.ScriptedServer.write;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import javax.net.ssl.ExtendedSSLSession;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManagerFactory;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** The server's certificate covers the name "gateway" and the address 127.0.0.1. */
class TlsTest extends TransportFixture {
    private static Path caFile;
    private static SSLContext serverContext;
    private static byte[] certificate;
    private static String key;

    @BeforeAll
    static void makeCertificate(@TempDir Path directory) throws Exception {
        Path file = directory.resolve("keys.p12");
        var command = new ArrayList<>(List.of(Path.of(System.getProperty("java.home"), "bin", "keytool").toString(),
            "-keystore", file.toString()));
        command.addAll(List.of(("-J-XX:TieredStopAtLevel=1 -genkeypair -alias server -keyalg EC -storepass secret"
            + " -dname CN=other -ext SAN=dns:gateway,ip:127.0.0.1").split(" ")));
        Process keytool = new ProcessBuilder(command).redirectErrorStream(true).start();
        String output = new String(keytool.getInputStream().readAllBytes());
        assertEquals(0, keytool.waitFor(), output);
        char[] password = "secret".toCharArray();
        var store = KeyStore.getInstance(file.toFile(), password);
        var keys = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
        keys.init(store, password);
        serverContext = SSLContext.getInstance("TLS");
        serverContext.init(keys.getKeyManagers(), null, null);
        certificate = store.getCertificate("server").getEncoded();
        key = pem("PRIVATE KEY", store.getKey("server", password).getEncoded());
        caFile = directory.resolve("ca.pem");
    }

    private static String pem(String label, byte[] content) {
        return "-----BEGIN " + label + "-----\n" + Base64.getMimeEncoder(64, new byte[] {'\n'}).encodeToString(content)
            + "\n-----END " + label + "-----\n";
    }

    private static Trust trust(String content) throws IOException {
        return new Trust(Files.writeString(caFile, content));
    }

    private int serveTls(ScriptedServer.Script script) throws IOException {
        var server = new ScriptedServer(serverContext.getServerSocketFactory(), script);
        resources.add(server);
        return server.port;
    }

    private void connect(String host, int port, Trust trust) throws Exception {
        var loopback = new Addresses(host, name -> InetAddress.getAllByName("127.0.0.1"));
        use(pool(host, port, trust, loopback, HOUR).connect(now() + HOUR));
    }

    @Test
    void certificateMustCoverTheHostAndOnlyNamesAreSentAsSni() throws Exception {
        var names = new CopyOnWriteArrayList<List<?>>();
        int port = serveTls(socket -> {
            read(socket);
            names.add(((ExtendedSSLSession) ((SSLSocket) socket).getSession()).getRequestedServerNames());
            write(socket, ScriptedServer.OK);
        });
        Trust trust = trust(pem("CERTIFICATE", certificate));
        for (String host : List.of("gateway", "gateway.", "127.0.0.1")) {
            connect(host, port, trust);
        }
        var gateway = List.of(new SNIHostName("gateway"));
        assertEquals(List.of(gateway, gateway, List.of()), names);
        for (String host : List.of("other", "gateway.test", "127.0.0.2", "::1")) {
            assertTrue(Trust.isUntrusted(assertThrows(IOException.class, () -> connect(host, port, trust))), host);
        }
        assertTrue(Trust.isUntrusted(assertThrows(IOException.class, () -> connect("gateway", port, new Trust(null)))));
    }

    @Test
    void defaultContextOfTheJvmAppliesWithoutACaFile() throws Exception {
        var store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509")
            .generateCertificate(new ByteArrayInputStream(certificate)));
        var managers = TrustManagerFactory.getInstance("PKIX");
        managers.init(store);
        var custom = SSLContext.getInstance("TLS");
        custom.init(null, managers.getTrustManagers(), null);
        SSLContext original = SSLContext.getDefault();
        resources.add(() -> SSLContext.setDefault(original));
        SSLContext.setDefault(custom);
        int port = serveTls(ScriptedServer::answerAll);
        assertEquals(200, get(gateway("https://127.0.0.1:" + port, new Trust(null))).status);
    }

    @Test
    void largeMessagesSurviveAKeyUpdateOrRenegotiation() throws Exception {
        for (String protocol : List.of("TLSv1.2", "TLSv1.3")) {
            int port = serveTls(socket -> {
                ((SSLSocket) socket).setEnabledProtocols(new String[] {protocol});
                while (true) {
                    String body = read(socket).split("\r\n\r\n")[1];
                    ((SSLSocket) socket).startHandshake();
                    write(socket, "HTTP/1.1 200 OK\r\nContent-Length: " + body.length() + "\r\n\r\n" + body);
                }
            });
            var gateway = gateway("https://127.0.0.1:" + port, trust(pem("CERTIFICATE", certificate)));
            for (int size : new int[] {1, 300_000, 16_384, 1}) {
                Response response = gateway.exchange("/", null, new Fields().put("note", "x".repeat(size)), HOUR);
                assertEquals(size, response.text("note").length(), protocol);
                assertFalse(response.retried, protocol);
            }
        }
    }

    @Test
    void caFileMayHaveOtherBlocksCommentsAndWindowsLineEndings() throws Exception {
        int port = serveTls(ScriptedServer::answerAll);
        String ca = pem("CERTIFICATE", certificate);
        String crl = pem("X509 CRL", new byte[] {0x30, 0});
        for (String content : List.of(ca + crl, crl + ca, key + ca + key, "\ufeff" + ca.replace("\n", "\r\n"),
                "# Z\u00fcrich\n" + ca + "\n# End\n", ca.strip())) {
            connect("gateway", port, trust(content));
        }
        connect("gateway", port, new Trust(Files.write(caFile, certificate)));
        for (String content : List.of("", key, crl, ca.substring(0, 200), ca + ca.substring(0, 200))) {
            assertThrows(IllegalArgumentException.class, () -> trust(content), content);
        }
    }
}
