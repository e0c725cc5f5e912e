// SPDX-License-Identifier: MIT
package kvs.client;

import java.time.Duration;
import java.util.*;
import java.util.function.Function;
import java.util.stream.*;
import kvs.client.KvsException.Reason;

/**
 * The items of one table. Keys are strings of 1 to 1,024 bytes. Values are strings, bytes, or a
 * Map, Iterable, Number, Boolean or null, which are stored as JSON.
 */
public final class Table {
    private static final String KEYED = " idempotency_key"; // a further option of single writes

    final Calls calls;
    final String name;
    final Map<String, Object> options;

    Table(Calls calls, String name, Map<String, Object> options) {
        KvsException.check(name.matches("[a-z][a-z0-9_-]{0,63}"),
                "invalid table name '" + name
                        + "': use up to 64 of a-z, 0-9, _ and -, beginning with a letter");
        this.calls = calls;
        this.name = name;
        this.options = options;
    }

    String path() {
        return "/v1/tables/" + name;
    }

    /**
     * The result of a list or query; paging is automatic. This is not a snapshot: items written or
     * deleted in the meantime may or may not be included.
     */
    public interface Items extends Iterable<Item> {
        default Stream<Item> stream() {
            return StreamSupport.stream(spliterator(), false);
        }
    }

    /** Returns the item, if it exists. Option: partitionKey. */
    public Optional<Item> get(String key, Option... more) {
        return read(new Operation("get", key, null, more, ""));
    }

    private Optional<Item> read(Operation one) {
        return itemOf(item(one, 0), one);
    }

    /**
     * Waits until the item exists, or with `version` until it changes or is deleted. After that,
     * or when the timeout is over, returns what `get` returns. Options: version, timeout (30s),
     * partitionKey.
     */
    public Optional<Item> await(String key, Option... more) {
        Operation one = new Operation("await", key, null, more, "");
        long end = Calls.now() + (long) one.options.getOrDefault("timeout", Calls.WAIT_MS);
        for (long began = Calls.now(); began < end; began = Calls.now()) {
            Reply reply = item(one, Math.min(began + Calls.WAIT_MS, end));
            if (reply != null ? reply.status != 304 : one.options.containsKey("version")) {
                return itemOf(reply, one);
            }
            // A server that responds at once is too old to support `wait`.
            Calls.sleep(Math.min(200, Math.min(end, began + 1000) - Calls.now()));
        }
        one.options.remove("version");
        return read(one);
    }

    private static Optional<Item> itemOf(Reply reply, Operation one) {
        return Optional.ofNullable(reply).map(found
                -> new Item(one.key, (String) one.options.getOrDefault("partition_key", one.key),
                        found.body, found.contentType(), found.version(),
                        Item.time(found.headers.get("kvs-expires-at")), Map.of()));
    }

    /**
     * Writes the item and returns its version. Options: ttl, ifAbsent, ifVersion, partitionKey,
     * indexes, contentType, idempotencyKey.
     */
    public String put(String key, Object value, Option... more) {
        Operation one = new Operation("put", key, value, more, KEYED);
        return one.options.containsKey("indexes") ? (String) send(one) : item(one, 0).version();
    }

    /**
     * Changes an item that others may change at the same time, and returns the new value. Options:
     * ttl, partitionKey, indexes, contentType.
     *
     * @param change receives what `get` returns, and returns the new value, or an empty Optional to
     * write nothing. It is called again if the item has changed in the meantime
     */
    public <T> Optional<T> update(
            String key, Function<Optional<Item>, Optional<T>> change, Option... more) {
        Operation one = new Operation("update", key, null, more, "");
        Option[] all = Arrays.copyOf(more, more.length + 1);
        for (long end = Calls.now() + timeout();;) {
            Optional<Item> item = read(one);
            Optional<T> value = change.apply(item);
            all[more.length] = item.map(found -> Option.ifVersion(found.version()))
                                       .orElseGet(Option::ifAbsent);
            try {
                value.ifPresent(found -> put(key, found, all));
                return value;
            } catch (KvsException e) {
                if (e.reason != Reason.CONDITION_FAILED || Calls.now() > end) {
                    throw e;
                }
            }
        }
    }

    /**
     * Deletes the item. Returns false if it did not exist. Options: ifVersion, partitionKey,
     * idempotencyKey.
     */
    public boolean delete(String key, Option... more) {
        return item(new Operation("delete", key, null, more, KEYED), 0) != null;
    }

    /**
     * Sets a new time to live, by default the table's. Returns false if the item does not exist.
     * Options: ttl, partitionKey, idempotencyKey.
     */
    public boolean touch(String key, Option... more) {
        return (boolean) send(new Operation("touch", key, null, more, KEYED));
    }

    /**
     * Increments a counter and returns the new value. A missing item counts as 0; `ttl` only
     * applies if the item is created. Retries do not count twice. Options: ttl, partitionKey,
     * idempotencyKey.
     */
    public long add(String key, long by, Option... more) {
        return (long) send(new Operation("add", key, by, more, KEYED));
    }

    /** Sends a write that only batches support. */
    private Object send(Operation one) {
        batch().send(List.of(one.encode()), one.idempotencyKey);
        if (one.result instanceof KvsException e) {
            throw e;
        }
        return one.result;
    }

    /**
     * Sends one request for an item: a GET, PUT or DELETE. Returns null if the item does not
     * exist. `until`: for a GET, the time until which the server may wait for a change, or 0.
     */
    private Reply item(Operation one, long until) {
        Map<String, Object> o = new HashMap<>(options);
        o.putAll(one.options);
        String verb = Map.of("put", "PUT", "delete", "DELETE").getOrDefault(one.kind, "GET");
        String names = verb.equals("GET") ? "partition_key read" : "partition_key ttl acks";
        Request r = new Request(verb,
                path() + "/items/" + Values.escape(Values.keyBytes(one.key))
                        + Values.query(o, names),
                one.place, one.value);
        r.until = until;
        r.identify(one.idempotencyKey, calls.map);
        Object not = o.containsKey("if_absent") ? "*" : o.get("version");
        r.add("If-None-Match", not == null || not.equals("*") ? not : "\"" + not + "\"");
        r.add("If-Match", o.containsKey("if_version") ? "\"" + o.get("if_version") + "\"" : null);
        r.read = reply -> reply.version() == null && !verb.equals("DELETE") ? null : reply;
        Reply reply = calls.call(r, timeout());
        return reply.code().equals("not_found") ? null : reply.orThrow(r);
    }

    long timeout() {
        return (long) options.getOrDefault("timeout", calls.timeout());
    }

    /** The same table with another option. */
    Table with(String option, Object value) {
        Map<String, Object> o = new HashMap<>(options);
        o.put(option, value);
        return new Table(calls, name, o);
    }

    /** Combines operations into one call: {@code table.batch().put("a", 1).delete("b").run()}. */
    public Batch batch() {
        return new Batch(this);
    }

    /**
     * Like `batch`, but either all operations take effect or none. The items must have the same
     * partitionKey.
     */
    public Batch atomicBatch() {
        return new Batch(with("atomic", true));
    }

    /**
     * Returns the items whose key begins with `prefix` ("": all), in the order of their keys.
     * Options: start, end, partitionKey, withoutValues, pageSize.
     */
    public Items list(String prefix, Option... more) {
        Map<String, Object> o = Option.of("list", more, "start end partition_key values limit");
        o.put("prefix", prefix.isEmpty() ? null : prefix);
        return items("/items", o);
    }

    /**
     * Returns the items with the value `eq`, or in the range from `start` to `end`, in the order
     * of that value. Options: eq, start, end, descending, partitionKey, withoutValues, pageSize.
     */
    public Items query(String index, Option... more) {
        Map<String, Object> o =
                Option.of("query", more, "eq start end order partition_key values limit");
        o.put("from", o.remove("start"));
        o.put("to", o.remove("end"));
        return items("/indexes/" + Values.escape(Values.keyBytes(index)) + "/items", o);
    }

    private Items items(String rest, Map<String, Object> o) {
        o.put("read", options.get("read"));
        o.putIfAbsent("limit", 1000);
        String first = path() + rest + Values.query(o, String.join(" ", o.keySet()));
        Object place = o.get("partition_key");
        var source = new Pages.Source<>(first,
                "&cursor=", place == null ? null : Values.keyBytes(place), "items", Item::of);
        return () -> new Pages<>(this, source);
    }

    /**
     * Follows the changes of all keys that begin with `prefix` ("": all). Throws CHANGES_GONE if
     * the changes after the cursor have been discarded. Options: after, withoutValues.
     */
    public Watch watch(String prefix, Option... more) {
        Map<String, Object> o = Option.of("watch", more, "after values");
        o.putIfAbsent("values", true);
        o.put("prefix", prefix.isEmpty() ? null : prefix);
        return new Watch(this, path() + "/changes" + Values.query(o, "values prefix"),
                (String) o.getOrDefault("after", ""));
    }

    /**
     * Waits until the lock is free, and acquires it: {@code try (Lock lock = jobs.lock("nightly"))
     * { .. }}. Options: ttl (15s), after which the lock expires unless it is renewed, which
     * happens automatically; timeout, after which it throws CONDITION_FAILED; value.
     */
    public Lock lock(String key, Option... more) {
        Map<String, Object> o = Option.of("lock", more, "ttl timeout value");
        String ttl = (String) o.getOrDefault("ttl", "15000ms");
        KvsException.check(!ttl.equals("none"), "a lock needs a ttl, because its holder may die");
        long until = Calls.now() + (long) o.getOrDefault("timeout", Long.MAX_VALUE / 2);
        for (;;) {
            try {
                return new Lock(this, key, o.getOrDefault("value", ""),
                        Long.parseLong(ttl.replace("ms", "")));
            } catch (KvsException e) {
                long left = Math.min(Calls.WAIT_MS, until - Calls.now());
                boolean isTaken = e.reason == Reason.CONDITION_FAILED;
                if (!isTaken || left <= 0 || Thread.currentThread().isInterrupted()) {
                    throw e;
                }
                await(key, Option.version("*"), Option.timeout(Duration.ofMillis(left)));
            }
        }
    }

    @Override
    public String toString() {
        return "kvs table " + name;
    }
}
