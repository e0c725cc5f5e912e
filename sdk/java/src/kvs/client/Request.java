// SPDX-License-Identifier: MIT
package kvs.client;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.nio.ByteBuffer;
import java.util.Objects;
import java.util.function.UnaryOperator;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** What to send, independent of the server, and what is known about it across attempts. */
final class Request {
    /** Limit of one long poll, so that a lost connection is noticed. */
    static final long LONG_POLL_MS_MAX = 30_000;

    private static final Pattern ITEM_PATH = Pattern.compile(
            "/v1/(?:tables/([^/]+)/(?:items|indexes|batch|backup|changes|live)\\b|restore\\b"
            + "|transactions\\b)");
    // An item whose key has the segment "." or "..": what precedes the key, the key, and a query.
    private static final Pattern DOT_KEY = Pattern.compile("(/v1/tables/[^/?]+/items/)"
                    + "((?:[^/?]*%(?:2f|5c))?(?:\\.|%2e){1,2}(?:%(?:2f|5c)[^/?]*)?)(?:\\?(.*))?",
            Pattern.CASE_INSENSITIVE);

    final String verb;
    boolean isWrite;
    String table; // null for requests about the cluster, "" if the path does not name it
    byte[] routingKey; // the partition key; null if any storage server will do
    boolean isForAnyReplica; // a replica may answer, even if it is not the leader
    boolean isKeyed; // it has an idempotency key, or gets one before the first attempt
    String key;
    String name; // what errors call it; null: its verb and path
    boolean isOfFunction; // a Transaction sends it
    boolean isHarmlessTwice; // even without a key
    boolean doubt; // an attempt, or an earlier call with the same key, may have been applied
    boolean isApplied; // a server has said that an attempt was applied, but not with what result
    String finalCode; // of an error that must not be retried, although it is temporary
    long waitMs; // for long polls: how long the server may wait, before the timeout
    long queueMs; // how long it may wait for its items, in addition to its timeouts
    /**
     * Reads a successful response, and throws any RuntimeException if it is invalid. Returns it, or
     * for a batch the failure of an operation, which then decides whether to retry.
     */
    UnaryOperator<Reply> parser = UnaryOperator.identity();

    private String path;
    private final StringBuilder headers = new StringBuilder();
    private byte[] body = {};

    Request(String verb, String path) {
        this.verb = verb;
        this.path = path;
        isWrite = !verb.equals("GET") && !verb.equals("HEAD");
        Matcher items = ITEM_PATH.matcher(path);
        table = items.lookingAt() ? Objects.requireNonNullElse(items.group(1), "") : null;
        avoidDots();
    }

    /** Moves a key that proxies could resolve to the query. See "Keys in paths" in protocol.md. */
    private void avoidDots() {
        if (path.indexOf('.') < 0 && !path.contains("%2")) {
            return;
        }
        Matcher item = DOT_KEY.matcher(path);
        if (!item.matches()) {
            return;
        }
        String value = item.group(2).replace("+", "%2B").replace("&", "%26");
        String query = Objects.requireNonNullElse(item.group(3), "");
        if (!("&" + query).contains("&partition_key=")) {
            query += (query.isEmpty() ? "" : "&") + "partition_key=" + value;
        }
        path = item.group(1) + "-?" + query + "&real_key=" + value;
    }

    /** Returns a header line, or "" if the value is null. */
    static String formatHeader(String name, String value) {
        if (value == null) {
            return "";
        }
        for (int i = 0; i < value.length(); i++) {
            if (value.charAt(i) < ' ' || value.charAt(i) > '~') {
                throw KvsException.invalid("the " + name + " is not one line of ASCII");
            }
        }
        return name + ": " + value + "\r\n";
    }

    void addHeader(String name, String value) {
        headers.append(formatHeader(name, value));
    }

    void setBody(Values.Encoded content) {
        body = content.data();
        addHeader("Content-Type", content.contentType());
        addHeader("Content-Length", Integer.toString(body.length));
    }

    /** Sends an idempotency key: this one, or a new one if it is null. */
    void useKey(String idempotencyKey) {
        isKeyed = true;
        key = idempotencyKey;
        doubt = idempotencyKey != null;
    }

    boolean isRepeatable() {
        return !isWrite || isKeyed || isHarmlessTwice;
    }

    /** Whether an attempt may be given up for one at another server. */
    boolean mayBeAbandoned() {
        if (table != null && !isWrite) {
            return true;
        }
        return isRepeatable() && (routingKey != null || waitMs > 0);
    }

    /** Whether a late response suggests that the partition will get a new leader. */
    boolean waitsForLeader(boolean isDirect) {
        if (waitMs > 0 || routingKey == null) {
            return false;
        }
        return isDirect || !isForAnyReplica;
    }

    /** Returns the bytes of an attempt for which the server may wait {@code wait} ms. */
    byte[] encode(Server server, String moreHeaders, long wait) {
        StringBuilder text = new StringBuilder(256).append(verb).append(' ').append(path);
        if (waitMs > 0) {
            text.append(path.contains("?") ? '&' : '?').append("wait=").append(wait).append("ms");
        }
        text.append(" HTTP/1.1\r\nHost: ").append(server.authority).append("\r\n");
        text.append(headers).append(moreHeaders).append("\r\n");
        byte[] head = text.toString().getBytes(ISO_8859_1);
        return ByteBuffer.allocate(head.length + body.length).put(head).put(body).array();
    }

    /** Returns the exception for the reply with which the call has ended. */
    KvsException error(Reply reply) {
        if (isApplied) {
            return reply.error(toString(), KvsException.Outcome.APPLIED, key);
        }
        return reply.error(toString(), isWrite ? reply.outcome(doubt) : null, key);
    }

    @Override
    public String toString() {
        return name != null ? name : verb + " " + path.split("\\?", 2)[0];
    }
}
