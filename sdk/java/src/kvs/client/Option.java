// SPDX-License-Identifier: MIT
package kvs.client;

import java.time.Duration;
import java.util.*;
import java.util.regex.Pattern;
import javax.net.ssl.SSLContext;

/**
 * Optional arguments: {@code import static kvs.client.Option.*}, and then {@code orders.put("42",
 * order, ttl(Duration.ofMinutes(30)), ifAbsent())}.
 */
public record Option(String name, Object value) {
    // ---- items ----

    /** Time to live; null if the item does not expire. Default: the table's setting. */
    public static Option ttl(Duration time) {
        return new Option("ttl", time == null ? "none" : ms(time) + "ms");
    }

    /** Write only if the item does not exist, otherwise throw CONDITION_FAILED. */
    public static Option ifAbsent() {
        return new Option("if_absent", true);
    }

    /** Write only if the item still has this version, otherwise throw CONDITION_FAILED. */
    public static Option ifVersion(String version) {
        return new Option("if_version", version);
    }

    /**
     * Items with the same partition key are stored in the same partition. It is part of the item's
     * identity.
     */
    public static Option partitionKey(String key) {
        return new Option("partition_key", key);
    }

    /** From an OUTCOME_UNKNOWN exception: repeats that write safely. */
    public static Option idempotencyKey(String key) {
        return new Option("idempotency_key", key);
    }

    /**
     * Values for indexes without a path: text, numbers, or lists of them, by the name of the
     * index.
     */
    public static Option indexes(Map<String, ?> values) {
        return new Option("indexes", values);
    }

    /** Default: derived from the type of the value. */
    public static Option contentType(String type) {
        return new Option("content_type", type);
    }

    // ---- lists and queries ----

    /** Only items with this value of the index. */
    public static Option eq(Object value) {
        return new Option("eq", value);
    }

    /** First key, or first value of the index. */
    public static Option start(Object value) {
        return new Option("start", value);
    }

    /** End of the range, exclusive. */
    public static Option end(Object value) {
        return new Option("end", value);
    }

    /** Largest value of the index first. */
    public static Option descending() {
        return new Option("order", "desc");
    }

    /** Return only keys and versions. */
    public static Option withoutValues() {
        return new Option("values", false);
    }

    public static Option pageSize(int items) {
        return new Option("limit", items);
    }

    // ---- waiting, changes and locks ----

    /**
     * The version you have: `await` waits until the item has a different one or is deleted. "*"
     * waits until it is deleted.
     */
    public static Option version(String version) {
        return new Option("version", version);
    }

    /** Continue after the cursor of an earlier watch. "start" begins with all existing items. */
    public static Option after(String cursor) {
        return new Option("after", cursor);
    }

    /** Stored in the lock's item, for example to show who holds the lock. */
    public static Option value(Object value) {
        return new Option("value", value);
    }

    // ---- clients and tables ----

    /** API token, if the servers require one. */
    public static Option token(String token) {
        return new Option("token", token == null ? null : "Bearer " + token);
    }

    /**
     * Timeout of a call, including retries; default 10s. For `await` and `lock`: how long to
     * wait.
     */
    public static Option timeout(Duration time) {
        return new Option("timeout", ms(time));
    }

    /** Timeout of a single attempt. Default: a third of the timeout. */
    public static Option tryTimeout(Duration time) {
        return new Option("try_timeout", ms(time));
    }

    /**
     * Limits retries, to protect a cluster in trouble: this many per second, plus one for every
     * five calls. Default 10.
     */
    public static Option retriesPerSecond(double retries) {
        return new Option("retries_per_second", retries);
    }

    /** Maximum size of a response in bytes. Default 64 MiB. */
    public static Option maxAnswer(int bytes) {
        return new Option("max_answer", bytes);
    }

    /** CA certificate file (PEM). Default: the JVM's certificates. */
    public static Option caFile(String path) {
        return new Option("tls", Server.trust(path));
    }

    /** For everything caFile does not cover, such as a client certificate. */
    public static Option tls(SSLContext context) {
        return new Option("tls", context);
    }

    /**
     * "committed" is the default. "uncommitted" returns the leader's latest value even if it is
     * not replicated yet. "any" reads from any replica: slightly stale, but works without a
     * leader.
     */
    public static Option read(String which) {
        return new Option("read", which);
    }

    /** What a write waits for: "none", "leader" or "all". Default: the table's setting. */
    public static Option acks(String which) {
        return new Option("acks", which);
    }

    /** The request may be applied more than once: see Client.request. */
    public static Option repeatable() {
        return new Option("repeatable", true);
    }

    private static long ms(Duration time) {
        KvsException.check(!time.isNegative(), time + " is negative");
        return time.toMillis();
    }

    /**
     * Returns the options by name. Throws INVALID_REQUEST if `what` does not have one of them.
     * `allowed`: their names, separated by blanks.
     */
    static Map<String, Object> of(String what, Option[] options, String allowed) {
        Map<String, Object> map = new LinkedHashMap<>();
        for (Option option : options) {
            if (!List.of(allowed.split(" ")).contains(option.name)) {
                String names =
                        Pattern.compile("_(.)")
                                .matcher(allowed.replace(" ", ", "))
                                .replaceAll(letter -> letter.group(1).toUpperCase(Locale.ROOT));
                throw KvsException.invalid(
                        what + " has no option " + option.name + ". Its options: " + names);
            }
            map.put(option.name, option.value);
        }
        return map;
    }
}
