package holdfast;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.NoSuchAlgorithmException;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.util.List;
import java.util.regex.Pattern;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.TrustManagerFactory;

/** The CAs that a client trusts. */
final class Trust {
    // A byte order mark can precede a block. A block without its end also matches, so that it causes an error.
    private static final Pattern CERTIFICATE = Pattern.compile(
        "(?m)^(?:\\xef\\xbb\\xbf)?(-----BEGIN ((?:X509 )?CERTIFICATE|PKCS7)-----[^-]*(-----END \\2-----)?)");

    private final Path file;
    private volatile SSLContext context;

    /** Trusts the CAs in a PEM file, or those of the JVM if the file is null. */
    Trust(Path file) {
        this.file = file;
        try {
            context = file == null ? null : load();
        } catch (IOException | GeneralSecurityException e) {
            throw new IllegalArgumentException(
                "cannot read the CA file " + file + ": " + e + ": check caFile or HOLDFAST_CA_FILE", e);
        }
    }

    static boolean isUntrusted(Throwable error) {
        return error != null && (error instanceof CertificateException || isUntrusted(error.getCause()));
    }

    /** Returns whether the file was read again. Otherwise the previous CAs remain in use. */
    boolean reload() {
        try {
            context = file == null ? null : load();
            return file != null;
        } catch (IOException | GeneralSecurityException e) {
            return false;
        }
    }

    private SSLContext load() throws IOException, GeneralSecurityException {
        var store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        var input = new ByteArrayInputStream(certificateBlocks(Files.readAllBytes(file)));
        for (var certificate : CertificateFactory.getInstance("X.509").generateCertificates(input)) {
            store.setCertificateEntry("ca" + store.size(), certificate);
        }
        if (store.size() == 0) {
            throw new CertificateException("no PEM certificates");
        }
        var factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        factory.init(store);
        var loaded = SSLContext.getInstance("TLS");
        loaded.init(null, factory.getTrustManagers(), null);
        return loaded;
    }

    /** Omits the other blocks of a PEM file, such as a CRL or a key, which the JDK rejects. DER stays as it is. */
    private static byte[] certificateBlocks(byte[] content) throws CertificateException {
        var blocks = new StringBuilder();
        for (var block = CERTIFICATE.matcher(new String(content, StandardCharsets.ISO_8859_1)); block.find();) {
            if (block.group(3) == null) { // Java 27 would silently skip it.
                throw new CertificateException("a PEM certificate is incomplete");
            }
            blocks.append(block.group(1)).append('\n');
        }
        return blocks.isEmpty() ? content : blocks.toString().getBytes(StandardCharsets.ISO_8859_1);
    }

    private SSLContext current() {
        try {
            return file == null ? SSLContext.getDefault() : context;
        } catch (NoSuchAlgorithmException e) {
            throw new HoldfastException("cannot initialize TLS: " + e + ": check the javax.net.ssl properties", 0, e);
        }
    }

    /** Returns an engine that verifies the certificate against {@code host}, which is a DNS name or an IP address. */
    SSLEngine newEngine(String host, int port) {
        String name = host.endsWith(".") ? host.substring(0, host.length() - 1) : host;
        SSLEngine engine = current().createSSLEngine(name, port);
        engine.setUseClientMode(true);
        var parameters = engine.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        if (!Addresses.isLiteral(name)) { // By default, the JDK sends no SNI for a name without a dot.
            parameters.setServerNames(List.of(new SNIHostName(name)));
        }
        engine.setSSLParameters(parameters);
        return engine;
    }
}
