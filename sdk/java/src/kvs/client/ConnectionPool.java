// SPDX-License-Identifier: MIT
package kvs.client;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.BlockingDeque;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingDeque;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import javax.net.ssl.SSLContext;
import kvs.client.KvsException.Reason;

/** The connections of a client, which its threads share. */
final class ConnectionPool {
    private static final int IDLE_COUNT_MAX = 64; // per server
    private static final long IDLE_MS_MAX = 45_000; // less than servers and most NATs allow

    private final SSLContext tls;
    private final int maxAnswer;
    private final Map<Server, BlockingDeque<Connection>> idle = new ConcurrentHashMap<>();
    private final Set<Connection> busy = ConcurrentHashMap.newKeySet();
    private final CountDownLatch closing = new CountDownLatch(1);

    ConnectionPool(SSLContext tls, int maxAnswer) {
        this.tls = tls;
        this.maxAnswer = maxAnswer;
    }

    /** Whether the client is closed, or this thread interrupted. */
    boolean isCancelled() {
        return isClosed() || Thread.currentThread().isInterrupted();
    }

    /** Waits for some ms, unless {@link #isCancelled}. */
    void sleep(long ms) {
        try {
            closing.await(ms, TimeUnit.MILLISECONDS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /** Ends all requests. */
    void close() {
        closing.countDown();
        busy.forEach(Connection::close);
        idle.keySet().forEach(this::dropIdle);
    }

    /**
     * Sends a request and reads the response. If the server has closed an idle connection, the
     * request is sent again on a new one. A request that is not repeatable always gets a new one.
     * {@code isSuperseded} is for {@link Connection#watch}; it must not block, and may be null.
     */
    Reply exchange(Server server, Request request, byte[] data, long deadline,
            BooleanSupplier isSuperseded) {
        if (isCancelled()) {
            return cancelled(false);
        }
        Connection kept = request.isRepeatable() ? takeIdle(server) : null;
        Reply reply = exchangeOn(kept, server, request, data, deadline, isSuperseded);
        if (reply.status == 0 && reply.fatal == null) {
            dropIdle(server); // the others are most likely closed, too, or forgotten by a NAT
            if (kept != null && !reply.timedOut) {
                reply = exchangeOn(null, server, request, data, deadline, isSuperseded);
                reply.doubt = true;
            }
        }
        return reply;
    }

    private Reply exchangeOn(Connection kept, Server server, Request request, byte[] data,
            long deadline, BooleanSupplier isSuperseded) {
        Connection connection = kept == null ? new Connection(server) : kept;
        boolean sent = false;
        boolean isReusable = false;
        busy.add(connection);
        try {
            if (isCancelled()) {
                return cancelled(false);
            }
            if (isSuperseded != null) {
                connection.watch(isSuperseded,
                        request.waitMs > 0 ? Connection.POLL_CHECK_MS : Connection.CHECK_MS);
            }
            if (kept == null) {
                connection.open(tls, deadline);
            }
            sent = true;
            ResponseReader reader = new ResponseReader(connection.send(data, deadline), maxAnswer);
            Reply reply = reader.read(request.verb.equals("HEAD"));
            if (reply.status == 503 && "not_ready".equals(reply.code()) && !server.isNumeric()) {
                server.recordUnready(connection.address);
                dropIdle(server);
            } else {
                isReusable = reader.isReusable() && connection.finish();
            }
            return reply;
        } catch (IOException e) {
            return describeFailure(e, connection, sent, deadline);
        } finally {
            busy.remove(connection);
            if (isReusable) {
                keepIdle(connection);
            } else {
                connection.close();
            }
        }
    }

    private Reply describeFailure(
            IOException error, Connection connection, boolean sent, long deadline) {
        Server server = connection.server;
        if (isCancelled()) {
            return cancelled(sent);
        }
        if (connection.isAbandoned() || Clock.now() >= deadline) {
            Reply late = Reply.late(server, sent);
            late.superseded = connection.isAbandoned();
            return late;
        }
        Reply reply = Reply.missing("no_answer", server.url + ": " + error.getMessage(), sent);
        if (error instanceof ResponseReader.TooLargeException) {
            reply.fatal = Reason.TOO_LARGE;
        } else if (Tls.isRefusal(error)) {
            reply.fatal = Reason.ACCESS_DENIED;
        }
        return reply;
    }

    private Reply cancelled(boolean sent) {
        if (isClosed()) {
            Reply reply = Reply.missing("closed", "the client is closed", sent);
            reply.fatal = Reason.INVALID_REQUEST;
            return reply;
        }
        Reply reply = Reply.missing("interrupted", "the thread was interrupted", sent);
        reply.fatal = Reason.UNAVAILABLE;
        return reply;
    }

    private boolean isClosed() {
        return closing.getCount() == 0;
    }

    private BlockingDeque<Connection> idleOf(Server server) {
        return idle.computeIfAbsent(server, key -> new LinkedBlockingDeque<>(IDLE_COUNT_MAX));
    }

    private Connection takeIdle(Server server) {
        Connection connection = idleOf(server).pollLast();
        if (connection == null || Clock.now() - connection.idleSince <= IDLE_MS_MAX) {
            return connection;
        }
        connection.close();
        dropIdle(server); // the others are even older
        return null;
    }

    private void keepIdle(Connection connection) {
        connection.idleSince = Clock.now();
        if (!idleOf(connection.server).offerLast(connection)) {
            connection.close();
        } else if (isClosed()) {
            dropIdle(connection.server);
        }
    }

    private void dropIdle(Server server) {
        List<Connection> connections = new ArrayList<>();
        idleOf(server).drainTo(connections);
        connections.forEach(Connection::close);
    }
}
