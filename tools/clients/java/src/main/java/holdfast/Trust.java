package holdfast;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.NoSuchAlgorithmException;
import java.security.SecureRandom;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLContextSpi;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLServerSocketFactory;
import javax.net.ssl.SSLSessionContext;
import javax.net.ssl.SSLSocketFactory;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;

/** The CAs that a client trusts. */
final class Trust {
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
        try (InputStream input = Files.newInputStream(file)) {
            for (var certificate : CertificateFactory.getInstance("X.509").generateCertificates(input)) {
                store.setCertificateEntry("ca" + store.size(), certificate);
            }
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

    private SSLContext current() {
        try {
            return file == null ? SSLContext.getDefault() : context;
        } catch (NoSuchAlgorithmException e) {
            throw new HoldfastException("cannot initialize TLS: " + e + ": check the javax.net.ssl properties", 0, e);
        }
    }

    /** Returns a context that verifies {@code host}, even if a request names one of its addresses instead. */
    SSLContext forHost(String host) {
        return new SSLContext(new HostContext(host), null, "TLS") { };
    }

    /** Delegates on demand, so that plain HTTP does not pay for the slow initialization of TLS. */
    private final class HostContext extends SSLContextSpi {
        private final String host;

        HostContext(String host) {
            this.host = host.replace("[", "").replace("]", "");
        }

        @Override
        protected SSLEngine engineCreateSSLEngine(String address, int port) {
            return current().createSSLEngine(host, port);
        }

        @Override
        protected SSLEngine engineCreateSSLEngine() {
            return engineCreateSSLEngine(host, -1);
        }

        @Override
        protected void engineInit(KeyManager[] keys, TrustManager[] managers, SecureRandom random) {
            throw new UnsupportedOperationException("the context is already initialized");
        }

        @Override
        protected SSLSocketFactory engineGetSocketFactory() {
            return current().getSocketFactory();
        }

        @Override
        protected SSLServerSocketFactory engineGetServerSocketFactory() {
            return current().getServerSocketFactory();
        }

        @Override
        protected SSLSessionContext engineGetServerSessionContext() {
            return current().getServerSessionContext();
        }

        @Override
        protected SSLSessionContext engineGetClientSessionContext() {
            return current().getClientSessionContext();
        }
    }
}
