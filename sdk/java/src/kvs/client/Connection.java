// SPDX-License-Identifier: MIT
package kvs.client;

import java.io.BufferedInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.InterruptedIOException;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.SocketTimeoutException;
import java.net.StandardSocketOptions;
import java.nio.channels.ClosedChannelException;
import java.nio.channels.SocketChannel;
import java.nio.channels.UnsupportedAddressTypeException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;
import javax.net.ssl.SSLContext;

/**
 * A connection that serves one request at a time.
 *
 * <p>It uses a channel, because an interrupt does not end the operations of a plain socket. At the
 * deadline, a timer closes the channel, which covers connecting, the handshake, writing and reading
 * alike. The same timer asks whether an overdue attempt should be abandoned.
 */
final class Connection {
    /** How often an overdue attempt looks for another leader. */
    static final long CHECK_MS = 50;
    /** How often a long poll looks whether its server has failed. */
    static final long POLL_CHECK_MS = 500;

    private static final long OVERDUE_MS = 700; // without a response; then there may be one
    private static final int BUFFER_SIZE = 16 << 10;
    private static final long LOOKUP_CHECK_MS = 50; // how soon a look-up notices close()

    final Server server;
    InetAddress address;
    long idleSince;
    private InputStream in;
    private OutputStream out;

    // Guarded by this.
    private SocketChannel channel;
    private boolean isClosed;
    private long deadline = Long.MAX_VALUE;
    private BooleanSupplier isSuperseded;
    private long checkMs;
    private long checkDue = Long.MAX_VALUE;
    private boolean isAbandoned;
    private Future<?> timer;
    private long timerDue = Long.MAX_VALUE;

    Connection(Server server) {
        this.server = server;
    }

    /** Makes the next request fail once it is overdue and the condition holds. */
    synchronized void watch(BooleanSupplier condition, long everyMs) {
        isSuperseded = condition;
        checkMs = everyMs;
        checkDue = Clock.now() + OVERDUE_MS;
    }

    /** Whether the condition of {@link #watch} has closed the connection. */
    synchronized boolean isAbandoned() {
        return isAbandoned;
    }

    /** Connects to one of the addresses of the server. */
    void open(SSLContext tls, long until) throws IOException {
        Socket socket = connect(resolve(until), until);
        address = socket.getInetAddress();
        setDeadline(until);
        if (server.usesTls) {
            socket = Tls.secure(socket, server, tls);
        }
        in = new BufferedInputStream(socket.getInputStream(), BUFFER_SIZE);
        out = socket.getOutputStream();
    }

    /** Sends a request, and returns the stream with its response. */
    InputStream send(byte[] request, long until) throws IOException {
        setDeadline(until);
        out.write(request);
        return in;
    }

    /** Ends the request. Returns whether the connection is still open. */
    synchronized boolean finish() {
        deadline = Long.MAX_VALUE;
        checkDue = Long.MAX_VALUE;
        isSuperseded = null;
        return !isClosed && channel.isOpen();
    }

    /** Makes the current and all later operations fail. Any thread may call it. */
    synchronized void close() {
        isClosed = true;
        if (timer != null) {
            timer.cancel(false);
        }
        closeChannel();
    }

    private InetAddress[] resolve(long until) throws IOException {
        Future<InetAddress[]> lookup = server.resolve();
        while (true) {
            try {
                return lookup.get(
                        Math.min(LOOKUP_CHECK_MS, until - Clock.now()), TimeUnit.MILLISECONDS);
            } catch (TimeoutException e) {
                checkNotClosed();
                if (Clock.now() >= until) {
                    throw new SocketTimeoutException();
                }
            } catch (ExecutionException e) {
                throw new IOException(e.getCause().getMessage(), e.getCause());
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
                throw new InterruptedIOException();
            }
        }
    }

    private Socket connect(InetAddress[] addresses, long until) throws IOException {
        for (int i = 0;; i++) {
            // Each address gets its share of the time, in case it does not respond.
            long now = Clock.now();
            SocketChannel attempt = newChannel(now + (until - now) / (addresses.length - i));
            try {
                attempt.setOption(StandardSocketOptions.TCP_NODELAY, true);
                attempt.connect(new InetSocketAddress(addresses[i], server.port));
                return attempt.socket();
            } catch (IOException | UnsupportedAddressTypeException e) {
                attempt.close();
                if (i == addresses.length - 1) {
                    throw new IOException(e.getMessage(), e);
                }
            }
        }
    }

    private synchronized SocketChannel newChannel(long until) throws IOException {
        setDeadline(until);
        channel = SocketChannel.open();
        return channel;
    }

    /** A timer that is due earlier is kept, so most requests need no new one. */
    private synchronized void setDeadline(long until) throws IOException {
        checkNotClosed();
        deadline = until;
        if (Math.min(until, checkDue) < timerDue) {
            startTimer();
        }
    }

    private void startTimer() {
        if (timer != null) {
            timer.cancel(false);
        }
        timerDue = Math.min(deadline, checkDue);
        timer = Threads.schedule(this::checkDeadline, timerDue - Clock.now());
    }

    private synchronized void checkDeadline() {
        timerDue = Long.MAX_VALUE;
        if (Clock.now() >= checkDue && !isClosed) {
            checkDue = Clock.now() + checkMs;
            isAbandoned = isSuperseded.getAsBoolean();
        }
        if (isAbandoned) {
            close();
        } else if (Clock.now() >= deadline) {
            closeChannel();
        } else if (deadline != Long.MAX_VALUE && !isClosed) {
            startTimer();
        }
    }

    private synchronized void checkNotClosed() throws ClosedChannelException {
        if (isClosed) {
            throw new ClosedChannelException();
        }
    }

    private void closeChannel() {
        try {
            if (channel != null) {
                channel.close();
            }
        } catch (IOException ignored) {
            // It is closed anyway.
        }
    }
}
