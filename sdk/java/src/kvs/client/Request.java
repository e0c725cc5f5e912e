// SPDX-License-Identifier: MIT
package kvs.client;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.nio.ByteBuffer;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Function;
import java.util.regex.*;

/**
 * A request, independent of the server it is sent to. Decides when to send it again:
 *
 * <pre>
 *   response                        read        write with a key    write without a key
 *   not sent (no connection)        retry       retry               retry
 *   lost, or none in time           retry       retry, in doubt     fail: unknown
 *   421                             ask leader  ask leader          ask leader
 *   429, 503 not applied            retry       retry               retry
 *   5xx, outcome unknown            retry       retry, in doubt     fail: unknown
 *   2xx, other 4xx, 507             done        done                done
 * </pre>
 *
 * "In doubt" means that an earlier attempt may have been applied. A success under the same key ends
 * the doubt, and so does an error that the server would not have returned if it had applied the
 * earlier attempt. 421, 429 and 503 do not end it.
 */
final class Request {
    private static final double PAUSE_MAX = 500; // ms
    private static final long ASKED_MAX = 3_600_000; // ms; longer pauses are ignored
    /**
     * How many redirects are followed immediately. After that there are pauses, because the
     * servers' maps may disagree.
     */
    private static final int REDIRECTS_MAX = 3;
    private static final Pattern OF_ITEMS = Pattern.compile(
            "/v1/(?:tables/([^/]+)/(?:items|indexes|batch|backup|changes)\\b|restore\\b)");

    final String verb;
    final String table; // null for requests about the cluster, "" if the path does not name it
    final byte[] place; // partition key; null if any storage server will do
    String key; // idempotency key
    boolean doubt; // an earlier attempt, or call with the same key, may have been applied
    boolean repeatable; // even without an idempotency key
    long until; // for long polls: the time until which the server may wait; then the timeout begins
    /**
     * Parses a successful response. Returns the reply that decides whether to retry, or null if it
     * is invalid.
     */
    Function<Reply, Reply> read = reply -> reply;
    private final String path;
    private final StringBuilder headers = new StringBuilder();
    private byte[] body = {};
    private int redirects;
    private double pause = 10; // ms; doubles with each retry

    Request(String verb, String path, byte[] place, Values.Encoded content) {
        this.verb = verb;
        this.path = path;
        this.place = place;
        Matcher items = OF_ITEMS.matcher(path);
        table = !items.lookingAt() ? null : items.group(1) == null ? "" : items.group(1);
        if (content != null) {
            body = content.data();
            add("Content-Type", content.contentType());
            add("Content-Length", body.length);
        }
    }

    boolean isWrite() {
        return !verb.matches("GET|HEAD");
    }

    /** Whether it must not be sent twice, because the server would not recognize the repeat. */
    boolean isOnce() {
        return isWrite() && key == null && !repeatable;
    }

    /** How long the server may still wait, in ms. */
    long left() {
        return Math.max(0, until - Calls.now());
    }

    /** Returns a header line, or "" if the value is null. */
    static String header(String name, Object value) {
        KvsException.check(("" + value).chars().allMatch(c -> c >= ' ' && c <= '~'),
                "the " + name + " is not one line of ASCII");
        return value == null ? "" : name + ": " + value + "\r\n";
    }

    void add(String name, Object value) {
        headers.append(header(name, value));
    }

    /** Adds an idempotency key. If it is null, a write gets a new one. */
    void identify(String idempotencyKey, ClusterMap map) {
        doubt = idempotencyKey != null;
        key = doubt || !isWrite() ? idempotencyKey : map.newKey(table, place);
        add("Idempotency-Key", key);
    }

    /** Returns the bytes to send. */
    byte[] data(String url, String more) {
        String poll = until == 0 ? "" : (path.contains("?") ? "&" : "?") + "wait=" + left() + "ms";
        String host = url.substring(url.indexOf("//") + 2);
        byte[] head = (verb + " " + path + poll + " HTTP/1.1\r\nHost: " + host + "\r\n" + headers
                + more + "\r\n")
                              .getBytes(ISO_8859_1);
        return ByteBuffer.allocate(head.length + body.length).put(head).put(body).array();
    }

    /**
     * Returns the pause before the next attempt in ms, or infinity if there must be no other
     * attempt.
     */
    double pauseAfter(Reply reply, boolean toLeader) {
        doubt = isWrite() && (doubt || reply.isUnknown());
        if (doubt && isOnce() || !reply.isPassing()) {
            return Double.POSITIVE_INFINITY;
        }
        var random = ThreadLocalRandom.current();
        double ms = 0;
        if (!toLeader || ++redirects > REDIRECTS_MAX) {
            ms = pause * random.nextDouble(0.5, 1);
            pause = Math.min(PAUSE_MAX, pause * 2);
        }
        Object asked = reply.problem.get("retry_after_ms");
        return asked instanceof Long least && least > ms && least <= ASKED_MAX
                ? least * random.nextDouble(1, 1.125)
                : ms;
    }

    /** For messages. */
    @Override
    public String toString() {
        return verb + " " + path.split("\\?", 2)[0];
    }
}
