// SPDX-License-Identifier: MIT
package kvs.client;

import java.math.BigInteger;
import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import kvs.client.Clock.Stopwatch;
import kvs.client.KvsException.Outcome;
import kvs.client.KvsException.Reason;
import kvs.client.Operation.Kind;

/**
 * A held lock. It is an item that is renewed in the background after every third of its ttl.
 * Closing it releases the lock.
 */
public final class Lock implements AutoCloseable {
    // sdk/client/protocol.md describes the protocol.
    private static final int LATE_GRANTS_MAX = 3;

    private final Table table;
    private final String key;
    private final long ttl;
    private final String fence;
    private final CompletableFuture<Void> lost = new CompletableFuture<>();
    private final AtomicBoolean isClosed = new AtomicBoolean();
    private final CountDownLatch closing = new CountDownLatch(1);
    private final CompletableFuture<Void> renewalsEnded = new CompletableFuture<>();
    private volatile Stopwatch written; // started when the latest successful write was sent
    private volatile boolean isLost;

    // These belong to the renewing thread, and after renewalsEnded to close().
    private String version; // null if the item is no longer ours
    private String renewalKey; // the idempotency key of a renewal whose outcome is unknown
    private Stopwatch renewalSent;

    private Lock(Table table, String key, long ttl, String version, Stopwatch written) {
        this.table = table;
        this.key = key;
        this.ttl = ttl;
        this.version = version;
        this.written = written;
        String[] parts = version.split("-");
        fence = String.format(
                Locale.ROOT, "%010d-%020d", new BigInteger(parts[0]), new BigInteger(parts[1]));
    }

    /** Waits up to {@code waitMs} until the lock is free, and acquires it. */
    static Lock acquire(Table table, String key, Object value, long ttl, long waitMs) {
        long began = Clock.now();
        int lateGrants = 0;
        while (lateGrants < LATE_GRANTS_MAX) {
            Stopwatch sent = new Stopwatch();
            String version;
            try {
                version = table.put(
                        key, value, Option.ifAbsent(), Option.ttl(Duration.ofMillis(ttl)));
            } catch (KvsException e) {
                long patience = Math.min(waitMs - (Clock.now() - began), Request.LONG_POLL_MS_MAX);
                if (e.reason != Reason.CONDITION_FAILED || patience <= 0) {
                    throw e;
                }
                table.await(key, Option.version("*"), Option.timeout(Duration.ofMillis(patience)));
                continue;
            }
            // Before the put, the client may not have had a map.
            if (table.session.map.layout(table.name).evicts()) {
                delete(table, key, version);
                String message = "the table '" + table.name + "' evicts items, so a lock in it "
                        + "could have two holders. Keep locks in a table with when_full=refuse";
                throw new KvsException(
                        Reason.INVALID_REQUEST, message, "table_evicts", Outcome.NOT_APPLIED);
            }
            if (sent.elapsed() <= ttl / 2) {
                Lock lock = new Lock(table, key, ttl, version, sent);
                Threads.daemon("kvs lock", lock::keepAlive).start();
                return lock;
            }
            lateGrants++;
            delete(table, key, version);
        }
        String message = "acquiring the lock '" + key + "' took more than half of its ttl, "
                + LATE_GRANTS_MAX + " times. Use a longer ttl";
        throw new KvsException(Reason.UNAVAILABLE, message, "lock_too_late", Outcome.NOT_APPLIED);
    }

    /**
     * Returns the fencing token. Store it with what you write and reject smaller ones: this stops a
     * holder that was suspended and has not noticed that it lost the lock.
     *
     * @return text that increases with each holder
     */
    public String fence() {
        return fence;
    }

    /**
     * Returns how long the lock is certain to be held.
     *
     * @return milliseconds; 0 if it is lost or released
     */
    public long left() {
        return isLost || isClosed.get() ? 0 : leftByClock();
    }

    /**
     * Reports the loss of the lock.
     *
     * @return a future that completes when the lock is lost
     */
    public CompletableFuture<Void> lost() {
        return lost.copy();
    }

    /**
     * Releases the lock, even if the thread was interrupted. Further calls do nothing.
     *
     * @throws KvsException LOCK_LOST if it was lost before
     */
    @Override
    public void close() {
        long left = left();
        if (isClosed.getAndSet(true)) {
            return;
        }
        closing.countDown();
        renewalsEnded.join();
        boolean wasInterrupted = Thread.interrupted();
        try {
            boolean isOurs = release(Math.max(left, ttl / 3));
            // If the release itself has outlasted the ttl, a missing item proves nothing.
            if (left == 0 || !isOurs && leftByClock() > 0) {
                String message = "the lock '" + key + "' was lost before it was closed";
                throw new KvsException(Reason.LOCK_LOST, message, "lock_lost", null);
            }
        } finally {
            if (wasInterrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    private long leftByClock() {
        return Math.max(0, ttl - written.elapsed());
    }

    private void keepAlive() {
        try {
            long pause = ttl / 3 - written.elapsed();
            while (!isLost && !closing.await(pause, TimeUnit.MILLISECONDS)) {
                pause = renewInTime();
            }
        } catch (InterruptedException e) {
            isLost = true;
        } finally {
            renewalsEnded.complete(null);
        }
        if (isLost && !isClosed.get()) {
            lost.complete(null);
        }
    }

    /** Returns the ms until the next renewal. */
    private long renewInTime() {
        long interval = ttl / 3;
        long left = leftByClock();
        boolean isRenewed = left > 0 && renew(Math.min(interval, left));
        // The holder may have seen that no time was left, so a late success does not count.
        isLost = version == null || leftByClock() == 0;
        if (isLost || !isRenewed) {
            return Math.min(interval / 10, leftByClock());
        }
        written = renewalSent;
        return interval - written.elapsed();
    }

    /**
     * Renews the item, or repeats a renewal whose outcome is unknown: only its response has the
     * item's version. Returns whether that succeeded.
     */
    private boolean renew(long timeout) {
        if (renewalKey == null) {
            renewalSent = new Stopwatch();
        }
        Options options = new Options();
        options.ttl = ttl + "ms";
        options.ifVersion = version;
        Operation touch = new Operation(Kind.TOUCH, key, table.place(options));
        Table limited = table.withTimeout(Math.min(timeout, table.timeout));
        new BatchRequest(limited, List.of(touch), renewalKey, BatchRequest.Form.PLAIN)
                .send(limited.deadline());
        renewalKey = null;
        if (!(touch.result instanceof KvsException error)) {
            version = touch.writtenVersion; // null if the item is gone
            return version != null;
        }
        if (error.reason == Reason.OUTCOME_UNKNOWN) {
            renewalKey = error.idempotencyKey;
        } else if (error.reason == Reason.CONDITION_FAILED) {
            version = null;
        }
        return false;
    }

    /** Returns false if the item was no longer ours. */
    private boolean release(long timeout) {
        if (renewalKey != null) {
            renew(timeout);
        }
        if (version == null) {
            return false;
        }
        Table limited = table.withTimeout(Math.min(timeout, table.timeout));
        // If its version is still unknown, it will expire.
        return delete(limited, key, version) || renewalKey != null;
    }

    /**
     * Returns false if the item is missing or has another version. After errors, it will expire.
     */
    private static boolean delete(Table table, String key, String version) {
        try {
            return table.delete(key, Option.ifVersion(version));
        } catch (KvsException e) {
            return e.reason != Reason.CONDITION_FAILED;
        }
    }
}
