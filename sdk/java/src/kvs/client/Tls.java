// SPDX-License-Identifier: MIT
package kvs.client;

import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.net.Socket;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLHandshakeException;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.SSLSocketFactory;
import javax.net.ssl.TrustManagerFactory;

/** Encrypts connections. */
final class Tls {
    private Tls() {}

    /** Returns a context that trusts only the CA certificates in this file. */
    static SSLContext trusting(String path) {
        try (InputStream in = new FileInputStream(path)) {
            KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
            store.load(null, null);
            CertificateFactory parser = CertificateFactory.getInstance("X.509");
            for (Certificate certificate : parser.generateCertificates(in)) {
                store.setCertificateEntry("ca" + store.size(), certificate);
            }
            var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
            trust.init(store);
            SSLContext context = SSLContext.getInstance("TLS");
            context.init(null, trust.getTrustManagers(), null);
            return context;
        } catch (IOException | GeneralSecurityException e) {
            throw KvsException.invalid("caFile '" + path + "': " + e.getMessage());
        }
    }

    /** Performs the handshake. A null context stands for that of the JVM. */
    static Socket secure(Socket plain, Server server, SSLContext context) throws IOException {
        SSLSocketFactory factory = context == null
                ? (SSLSocketFactory) SSLSocketFactory.getDefault()
                : context.getSocketFactory();
        SSLSocket socket = (SSLSocket) factory.createSocket(plain, server.host, server.port, true);
        SSLParameters parameters = socket.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        socket.setSSLParameters(parameters);
        socket.startHandshake();
        return socket;
    }

    /** Whether one side has rejected the other, as opposed to a handshake that was cut off. */
    static boolean isRefusal(IOException error) {
        return error instanceof SSLHandshakeException && !(error.getCause() instanceof IOException);
    }
}
