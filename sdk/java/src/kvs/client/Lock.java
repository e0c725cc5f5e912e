// SPDX-License-Identifier: MIT
package kvs.client;

import java.time.Duration;
import java.util.concurrent.*;
import kvs.client.KvsException.Reason;

/**
 * A held lock. It is an item that is renewed in the background after every third of its ttl.
 * Closing it releases the lock.
 */
public final class Lock implements AutoCloseable {
    private final Table table;
    private final String key;
    private final Object value;
    private final long ttl;
    private final String fence;
    private final CompletableFuture<Void> lost = new CompletableFuture<>();
    private volatile long until; // the lock is certain to be held until then
    private long sent = Calls.now(); // when the latest write was sent
    private String version;
    private String doubt; // idempotency key of a renewal with an unknown outcome
    private boolean closed;

    /** Throws CONDITION_FAILED if somebody else holds the lock. */
    Lock(Table table, String key, Object value, long ttl) {
        this.table = table;
        this.key = key;
        this.value = value;
        this.ttl = ttl;
        write(table, Option.ifAbsent());
        renewIn(ttl / 3);
        String[] parts = version.split("-");
        fence = String.format("%010d-%020d", Long.valueOf(parts[0]), Long.valueOf(parts[1]));
    }

    private void write(Table within, Option condition) {
        sent = doubt == null ? Calls.now() : sent;
        version = within.put(key, value, condition, Option.ttl(Duration.ofMillis(ttl)),
                Option.idempotencyKey(doubt));
        doubt = null;
        until = sent + ttl;
    }

    private void renewIn(long pause) {
        CompletableFuture
                .delayedExecutor(pause, TimeUnit.MILLISECONDS,
                        renewal -> new Thread(renewal, "kvs lock").start())
                .execute(this::renew);
    }

    private synchronized void renew() {
        if (closed) {
            return;
        }
        long pause = ttl / 3;
        try {
            write(table.with("timeout", Math.min(pause, left() + 1)), Option.ifVersion(version));
        } catch (KvsException e) {
            doubt = e.reason == Reason.OUTCOME_UNKNOWN ? e.idempotencyKey : null;
            until = e.reason == Reason.CONDITION_FAILED ? sent : until;
            pause = Math.min(ttl / 30, left());
        }
        if (left() > 0) {
            renewIn(pause);
        } else {
            lost.complete(null);
        }
    }

    /**
     * Increases with each holder. Store it with what you write and reject smaller ones: this stops
     * a holder that was suspended and has not noticed that it lost the lock.
     */
    public String fence() {
        return fence;
    }

    /** How long the lock is certain to be held, in ms; 0 if it is lost. */
    public long left() {
        return Math.max(0, until - Calls.now());
    }

    /** Completes when the lock is lost. */
    public CompletableFuture<Void> lost() {
        return lost.copy();
    }

    /** Releases the lock. Throws LOCK_LOST if it was lost before. */
    @Override
    public synchronized void close() {
        closed = true;
        boolean isHeld = left() > 0;
        try {
            isHeld = isHeld && table.delete(key, Option.ifVersion(version));
        } catch (KvsException e) {
            isHeld = e.reason != Reason.CONDITION_FAILED; // if this fails, the lock expires
        }
        if (!isHeld) {
            throw new KvsException(Reason.LOCK_LOST,
                    "the lock '" + key + "' was lost before it was closed", "lock_lost", null);
        }
    }
}
