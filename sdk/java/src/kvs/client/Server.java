// SPDX-License-Identifier: MIT
package kvs.client;

import static kvs.client.KvsException.check;

import java.io.*;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.*;
import java.util.concurrent.*;
import java.util.regex.MatchResult;
import java.util.stream.Stream;
import javax.net.ssl.*;
import kvs.client.KvsException.Reason;

/**
 * A server of any kind, and the connections to it: HTTP/1.1 over sockets. Threads share the
 * connections, but each connection serves one thread at a time. Lives as long as its client.
 */
final class Server {
    private static final int IDLE_MAX = 64; // connections
    private static final int HEAD_SIZE_MAX = 64 << 10;
    private static final int BUFFER_SIZE = 16 << 10;
    private static final String CUT_OFF = "the connection ended before the response was complete";
    private static final String LATE = "no response in time";
    private static final String TOO_LARGE = "the response is larger than maxAnswer";

    final String url;
    final int port;
    volatile boolean metadata; // handles requests about the cluster
    volatile boolean storage; // stores items
    volatile boolean noMap; // does not have the map
    volatile long badUntil; // avoid it until then, because it did not respond
    private final String host;
    private final Map<String, Object> options; // of the client
    private final Deque<Connection> idle = new ConcurrentLinkedDeque<>();

    /** `parts`: the URL, its host and its port. */
    Server(MatchResult parts, Map<String, Object> options) {
        url = parts.group();
        host = parts.group(1);
        port = parts.group(2) != null     ? Integer.parseInt(parts.group(2))
                : url.startsWith("https") ? 443
                                          : 80;
        this.options = options;
    }

    /**
     * Sends a request and reads the response. If the server has closed an idle connection, the
     * request is sent again on a new one. A request that must not be sent twice always uses a new
     * one. `headers`: additional headers.
     */
    Reply exchange(Request r, String headers, long deadline) {
        Connection kept = r.isOnce() ? null : idle.pollLast();
        Connection connection = kept == null ? new Connection() : kept;
        connection.deadline = deadline;
        boolean isLate = Calls.now() >= deadline;
        try {
            if (kept == null) {
                connection.open();
            }
            connection.write(r.data(url, headers));
            Reply reply = new Reply(url);
            boolean isReusable = connection.read(reply, r.verb) && idle.size() < IDLE_MAX;
            if (!isReusable || !idle.add(connection)) {
                connection.close();
            }
            return reply;
        } catch (IOException | RuntimeException e) {
            connection.close();
            String why = Calls.now() >= deadline ? LATE : "" + e.getMessage();
            Reply none = new Reply(url).because("no_answer",
                    isLate || connection.in == null ? "not_applied" : "unknown", url + ": " + why);
            none.hopeless = e instanceof SSLHandshakeException ? Reason.ACCESS_DENIED
                    : why.equals(TOO_LARGE)                    ? Reason.TOO_LARGE
                                                               : null;
            if (kept == null || none.hopeless != null || why.equals(LATE)) {
                return none;
            }
            disconnect(); // the others are most likely closed, too
            r.doubt = true;
            return exchange(r, headers, deadline);
        }
    }

    /** Closes the idle connections. */
    void disconnect() {
        Stream.generate(idle::poll).takeWhile(Objects::nonNull).forEach(Connection::close);
    }

    /** Returns a context that trusts only the CA certificates in this file. */
    static SSLContext trust(String path) {
        try (InputStream in = new FileInputStream(path)) {
            KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
            store.load(null, null);
            for (var one : CertificateFactory.getInstance("X.509").generateCertificates(in)) {
                store.setCertificateEntry("ca" + store.size(), one);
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

    private final class Connection {
        private final Socket socket = new Socket();
        private Socket stream = socket; // encrypts if necessary
        private InputStream in; // null until it is open
        private long deadline;

        private int left() {
            long ms = deadline - Calls.now();
            check(ms > 0, LATE);
            return (int) ms;
        }

        private void open() throws IOException {
            socket.setTcpNoDelay(true);
            socket.connect(new InetSocketAddress(host, port), left());
            if (url.startsWith("https")) {
                var factory = options.get("tls") instanceof SSLContext tls
                        ? tls.getSocketFactory()
                        : (SSLSocketFactory) SSLSocketFactory.getDefault();
                SSLSocket secure = (SSLSocket) factory.createSocket(socket, host, port, true);
                SSLParameters parameters = secure.getSSLParameters();
                parameters.setEndpointIdentificationAlgorithm("HTTPS");
                secure.setSSLParameters(parameters);
                secure.setSoTimeout(left());
                secure.startHandshake();
                stream = secure;
            }
            in = new BufferedInputStream(new FilterInputStream(stream.getInputStream()) {
                @Override
                public int read(byte[] data, int from, int size) throws IOException {
                    stream.setSoTimeout(left());
                    return super.read(data, from, size);
                }
            }, BUFFER_SIZE);
        }

        private void close() {
            try {
                socket.close();
            } catch (IOException e) {
                return; // it is closed anyway
            }
        }

        /**
         * Sends a request. Sockets have no timeout for writing, so for a large request, a timer
         * closes the connection at the deadline.
         */
        private void write(byte[] request) throws IOException {
            var late = new FutureTask<>(this::close, null);
            int left = left();
            if (request.length > BUFFER_SIZE) {
                CompletableFuture.delayedExecutor(left, TimeUnit.MILLISECONDS).execute(late);
            }
            stream.getOutputStream().write(request);
            late.cancel(false);
        }

        /** Reads a line, without its end. */
        private String line() throws IOException {
            StringBuilder line = new StringBuilder(64);
            for (int c = in.read(); c != '\n'; c = in.read()) {
                check(c >= 0, CUT_OFF);
                check(line.length() <= HEAD_SIZE_MAX, "the response header is too long");
                line.append((char) c);
            }
            return line.toString().stripTrailing();
        }

        /** Reads `size` bytes of a body. MAX_VALUE: everything until the connection ends. */
        private byte[] read(long size, int most) throws IOException {
            byte[] data =
                    in.readNBytes((int) Math.min(size, Math.min(most, Integer.MAX_VALUE - 1) + 1L));
            check(data.length <= most, TOO_LARGE);
            check(data.length == size || size == Long.MAX_VALUE, CUT_OFF);
            return data;
        }

        private byte[] readPieces(int most) throws IOException {
            ByteArrayOutputStream body = new ByteArrayOutputStream();
            for (long size = -1; size != 0; line()) {
                size = Long.parseLong(line().split(";", 2)[0].strip(), 16);
                body.writeBytes(read(size, most - body.size()));
            }
            return body.toByteArray();
        }

        /**
         * Reads the response to a request with this verb. Returns whether the connection can be
         * reused.
         */
        private boolean read(Reply reply, String verb) throws IOException {
            String first;
            do {
                first = line();
                check(first.startsWith("HTTP/1."), "the server does not speak HTTP/1.1");
                for (String line = line(); !line.isEmpty(); line = line()) {
                    String[] pair = line.split(":", 2);
                    reply.headers.put(pair[0], pair[pair.length - 1].strip());
                }
                reply.status = Integer.parseInt(first.substring(9, 12));
            } while (reply.status < 200); // 1xx: the response follows
            long size = reply.status == 204 || reply.status == 304
                    ? 0
                    : Long.parseLong(
                            reply.headers.getOrDefault("content-length", "" + Long.MAX_VALUE));
            boolean isChunked = "chunked".equalsIgnoreCase(reply.headers.get("transfer-encoding"));
            int most = (int) options.getOrDefault("max_answer", 64 << 20);
            reply.body = verb.equals("HEAD") ? reply.body // empty
                    : isChunked              ? readPieces(most)
                                             : read(size, most);
            if (!reply.isSuccess()) {
                reply.readProblem();
            }
            return (isChunked || size < Long.MAX_VALUE) && first.startsWith("HTTP/1.1")
                    && !"close".equalsIgnoreCase(reply.headers.get("connection"));
        }
    }
}
