// SPDX-License-Identifier: MIT
package kvs.client;

import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import javax.net.ssl.SSLContext;
import kvs.client.Options.Name;

/**
 * An optional argument. Import the methods of this class statically, and then write {@code
 * orders.put("42", order, ttl(Duration.ofMinutes(30)), ifAbsent())}.
 *
 * @param name identifies the option
 * @param value its value
 */
public record Option(String name, Object value) {
    /**
     * Sets the time to live. The default is the table's setting.
     *
     * @param time null if the item does not expire
     * @return the option
     */
    public static Option ttl(Duration time) {
        return Name.TTL.of(time == null ? "none" : millis(time) + "ms");
    }

    /**
     * Writes only if the item does not exist, and otherwise throws CONDITION_FAILED.
     *
     * @return the option
     */
    public static Option ifAbsent() {
        return Name.IF_ABSENT.of(true);
    }

    /**
     * Lets a check hold only if the item exists.
     *
     * @return the option
     */
    public static Option ifPresent() {
        return Name.IF_PRESENT.of(true);
    }

    /**
     * Makes {@link Table#addIndex} add a unique index. A write that would repeat a value then fails
     * with CONFLICT and the code "duplicate".
     *
     * @param within "table", or "partition_key" to compare only items with the same one
     * @return the option
     */
    public static Option unique(String within) {
        return Name.UNIQUE.of(within);
    }

    /**
     * Makes {@link Table#update} keep nothing of the item, as {@link Table#put} does.
     *
     * @return the option
     */
    public static Option asPut() {
        return Name.AS_PUT.of(true);
    }

    /**
     * Writes only if the item is unchanged, and otherwise throws CONDITION_FAILED.
     *
     * @param version what {@link Item#version} or {@link Table#put} has returned
     * @return the option
     */
    public static Option ifVersion(String version) {
        return Name.IF_VERSION.of(version);
    }

    /**
     * Stores items with the same partition key in the same partition.
     *
     * @param key becomes part of the item's identity
     * @return the option
     */
    public static Option partitionKey(String key) {
        return Name.PARTITION_KEY.of(key);
    }

    /**
     * Lets a list or query fail unless it has a {@link #partitionKey}.
     *
     * @return the option
     */
    public static Option exact() {
        return Name.EXACT.of(true);
    }

    /**
     * Repeats a write whose outcome is unknown, so that it takes effect once.
     *
     * @param key {@link KvsException#idempotencyKey} of the first call
     * @return the option
     */
    public static Option idempotencyKey(String key) {
        return Name.IDEMPOTENCY_KEY.of(key);
    }

    /**
     * Gives the values for indexes without a path.
     *
     * @param values text, numbers, or lists of them, by the name of the index
     * @return the option
     */
    public static Option indexes(Map<String, ?> values) {
        return Name.INDEXES.of(values);
    }

    /**
     * Sets the content type. The default depends on the class of the value.
     *
     * @param type for example "text/html"
     * @return the option
     */
    public static Option contentType(String type) {
        return Name.CONTENT_TYPE.of(type);
    }

    /**
     * Selects the items with one value of the index.
     *
     * @param value text or a number
     * @return the option
     */
    public static Option eq(Object value) {
        return Name.EQ.of(value);
    }

    /**
     * Selects the items with these values for the first members of a compound index. A range or
     * prefix then applies to the member after those.
     *
     * @param first the value of the first member
     * @param second that of the second
     * @param more those of further members
     * @return the option
     */
    public static Option eq(Object first, Object second, Object... more) {
        List<Object> others = new ArrayList<>();
        others.add(second);
        Collections.addAll(others, more == null ? new Object[] {null} : more);
        return Name.EQ.of(new Options.Compound(first, others));
    }

    /**
     * Selects the items whose value in the index begins with a text; without an index, whose key
     * does.
     *
     * @param text the beginning
     * @return the option
     */
    public static Option prefix(String text) {
        return Name.PREFIX.of(text);
    }

    /**
     * Filters by the JSON value: {@code where("@.status == {} && @.priority >= {}", status, 3)}.
     * Only items that match are read. A write to another item throws CONDITION_FAILED.
     *
     * @param filter a filter expression of JSONPath, with {} in place of each value
     * @param values are inserted as JSON literals. None can change the meaning of the filter, so
     *         they may come from a user
     * @return the option
     */
    public static Option where(String filter, Object... values) {
        Object[] all = values == null ? new Object[] {null} : values;
        return Name.WHERE.of(filter == null ? null : Filter.format(filter, all));
    }

    /**
     * Returns only some members of a JSON value.
     *
     * @param paths for example "$.title,$.author.name"; "$" for the whole value
     * @return the option
     */
    public static Option select(String paths) {
        return Name.SELECT.of(paths);
    }

    /**
     * Sets the size of a {@link Table#page}, or limits a {@link Table#live} or a query of a {@link
     * Transaction} to its first items.
     *
     * @param items for a page, by default 100
     * @return the option
     */
    public static Option limit(int items) {
        if (items < 1) {
            throw KvsException.invalid("the limit must be at least 1, not " + items);
        }
        return Name.PAGE_LIMIT.of(items);
    }

    /**
     * Continues after an earlier page. All other options except limit and select must stay the
     * same.
     *
     * @param next from {@link Page#next}; null or "" for the first page
     * @return the option
     */
    public static Option cursor(String next) {
        return Name.CURSOR.of(next);
    }

    /**
     * Makes {@link Table#addIndex} return before the index is built.
     *
     * @return the option
     */
    public static Option withoutWaiting() {
        return Name.WAIT.of(false);
    }

    /**
     * Sets the start of a range, inclusive.
     *
     * @param value a key, or a value of the index
     * @return the option
     */
    public static Option start(Object value) {
        return Name.START.of(value);
    }

    /**
     * Sets the end of a range, exclusive.
     *
     * @param value a key, or a value of the index
     * @return the option
     */
    public static Option end(Object value) {
        return Name.END.of(value);
    }

    /**
     * Begins with the largest value of the index, or the largest key.
     *
     * @return the option
     */
    public static Option descending() {
        return Name.ORDER.of("desc");
    }

    /**
     * Returns only keys and versions.
     *
     * @return the option
     */
    public static Option withoutValues() {
        return Name.VALUES.of(false);
    }

    /**
     * Sets how many items are fetched at a time.
     *
     * @param items by default 1,000
     * @return the option
     */
    public static Option pageSize(int items) {
        return Name.LIMIT.of(items);
    }

    /**
     * Makes {@link Table#await} wait until the item has another version or is deleted.
     *
     * @param version the one you have; "*" waits until the item is deleted
     * @return the option
     */
    public static Option version(String version) {
        return Name.VERSION.of(version);
    }

    /**
     * Continues an earlier watch.
     *
     * @param cursor from {@link Watch#cursor}; "start" begins with all existing items
     * @return the option
     */
    public static Option after(String cursor) {
        return Name.AFTER.of(cursor);
    }

    /**
     * Sets the value of a lock's item.
     *
     * @param value for example, who holds the lock
     * @return the option
     */
    public static Option value(Object value) {
        return Name.VALUE.of(value);
    }

    /**
     * Sets the API token.
     *
     * @param token null if the servers require none
     * @return the option
     */
    public static Option token(String token) {
        return Name.TOKEN.of(token == null ? null : "Bearer " + token);
    }

    /**
     * Takes the API token from a file, which may be replaced at any time.
     *
     * @param file null for none
     * @return the option
     */
    public static Option tokenFile(String file) {
        return Name.TOKEN_FILE.of(file == null ? null : Path.of(file));
    }

    /**
     * Limits a call, including its retries. For {@link Table#await} and {@link Table#lock}, it says
     * how long to wait.
     *
     * @param time for calls, 10 seconds by default
     * @return the option
     */
    public static Option timeout(Duration time) {
        return Name.TIMEOUT.of(millis(time));
    }

    /**
     * Limits a single attempt.
     *
     * @param time by default, a third of the timeout
     * @return the option
     */
    public static Option tryTimeout(Duration time) {
        return Name.TRY_TIMEOUT.of(millis(time));
    }

    /**
     * Limits retries, to protect a cluster in trouble. Every five calls earn one more.
     *
     * @param retries by default 10
     * @return the option
     */
    public static Option retriesPerSecond(double retries) {
        return Name.RETRIES_PER_SECOND.of(retries);
    }

    /**
     * Limits the size of a response.
     *
     * @param bytes by default 64 MiB
     * @return the option
     */
    public static Option maxAnswer(int bytes) {
        return Name.MAX_ANSWER.of(bytes);
    }

    /**
     * Trusts other certificates than those of the JVM.
     *
     * @param path of a file with CA certificates in PEM format
     * @return the option
     */
    public static Option caFile(String path) {
        return Name.TLS.of(Tls.trusting(path));
    }

    /**
     * Configures what {@link #caFile} does not cover, such as a client certificate.
     *
     * @param context used for all connections
     * @return the option
     */
    public static Option tls(SSLContext context) {
        return Name.TLS.of(context);
    }

    /**
     * Chooses the consistency of reads.
     *
     * @param which "committed" is the default. "uncommitted" returns the leader's latest value even
     *         if it is not replicated yet. "any" reads from any replica: slightly stale, but works
     *         without a leader
     * @return the option
     */
    public static Option read(String which) {
        return Name.READ.of(which);
    }

    /**
     * Chooses what a write waits for. The default is the table's setting.
     *
     * @param which "none", "leader" or "all"
     * @return the option
     */
    public static Option acks(String which) {
        return Name.ACKS.of(which);
    }

    /**
     * Allows {@link Client#request} to send a request more than once.
     *
     * @return the option
     */
    public static Option repeatable() {
        return Name.REPEATABLE.of(true);
    }

    private static long millis(Duration time) {
        if (time.isNegative()) {
            throw KvsException.invalid(time + " is negative");
        }
        if (time.compareTo(Duration.ofMillis(Long.MAX_VALUE)) > 0) {
            throw KvsException.invalid(time + " is too long");
        }
        return time.toMillis();
    }

    /**
     * Allows several values for the member of an index after those of {@link #eq}. The range and
     * the order then apply to the later members.
     *
     * @param values up to 32, like those of eq
     * @return the option
     */
    public static Option anyOf(Object... values) {
        return Name.ANY_OF.of(values == null ? List.of() : Arrays.asList(values));
    }

    /**
     * Reads the page before another one, instead of {@link #cursor}.
     *
     * @param previous of that page
     * @return the option
     */
    public static Option before(String previous) {
        return Name.BEFORE.of(previous);
    }

    /**
     * Lets a missing item count as {}, also for {@link #where}, so that a patch creates it.
     *
     * @return the option
     */
    public static Option upsert() {
        return Name.UPSERT.of(true);
    }

    /**
     * Names the member that {@link Stats} describe.
     *
     * @param path such as "$.cents"
     * @return the option
     */
    public static Option statsOf(String path) {
        return Name.OF.of(path);
    }

    /**
     * Names the members by whose values {@link Table#groups} divides the items.
     *
     * @param paths up to four, such as "$.year,$.month"
     * @return the option
     */
    public static Option groupBy(String paths) {
        return Name.GROUP_BY.of(paths);
    }

    /**
     * Makes a pattern for the functions match and search of a filter.
     *
     * @param text for example from a user
     * @return a pattern that stands for exactly this text
     */
    public static String escape(String text) {
        return text.replaceAll("[\\\\^$.|?*+()\\[\\]{}-]", "\\\\$0");
    }
}
