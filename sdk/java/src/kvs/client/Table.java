// SPDX-License-Identifier: MIT
package kvs.client;

import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Function;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;
import kvs.client.KvsException.Reason;
import kvs.client.Operation.Kind;
import kvs.client.Options.Name;
import kvs.client.Values.Query;

/**
 * The items of one table. Keys are strings of 1 to 1,024 bytes. Values are strings, bytes, or a
 * record, Map, Iterable, Number, Boolean or null, which are stored as JSON. Tables are thread-safe.
 *
 * <p>All methods throw {@link KvsException}. If the thread is interrupted, they end at once with
 * the code "interrupted", and the thread remains interrupted.
 */
public final class Table {
    private static final Pattern NAME = Pattern.compile("[a-z][a-z0-9_-]{0,63}");
    private static final Pattern MILLISECONDS = Pattern.compile("(\\d+)ms");

    /**
     * The result of a list or query; paging is automatic. This is not a snapshot: items written or
     * deleted in the meantime may or may not be included.
     */
    public interface Items extends Iterable<Item> {
        /**
         * Streams the items.
         *
         * @return a sequential stream that fetches pages as needed
         */
        default Stream<Item> stream() {
            return StreamSupport.stream(spliterator(), false);
        }
    }

    final Session session;
    final String name;
    final long timeout;
    final String acks;
    final String read;
    final Mapper mapper;
    final byte[] partitionKey; // from within; or null

    Table(Session session, String name, long timeout, String read, String acks, Mapper mapper,
            byte[] partitionKey) {
        if (!NAME.matcher(name).matches()) {
            String rule = "use up to 64 of a-z, 0-9, _ and -, beginning with a letter";
            throw KvsException.invalid("invalid table name '" + name + "': " + rule);
        }
        this.session = session;
        this.name = name;
        this.timeout = timeout;
        this.read = read;
        this.acks = acks;
        this.mapper = mapper;
        this.partitionKey = partitionKey;
    }

    /**
     * Gives all calls one partition key. Lists, queries and watches return only the items with that
     * key.
     *
     * @param key the partition key, such as the id of a tenant
     * @return another view of this table
     */
    public Table within(String key) {
        Options options = new Options();
        options.partitionKey = Values.keyBytes(key);
        return new Table(session, name, timeout, read, acks, mapper, place(options).partitionKey);
    }

    /**
     * Names an item for {@link Client#read} and {@link Transaction#getMany}.
     *
     * @param key of the item
     * @return its name
     */
    public ItemName item(String key) {
        return new ItemName(this, key);
    }

    /**
     * Reads an item.
     *
     * @param key of the item
     * @param more partitionKey, select
     * @return the item, if it exists
     */
    public Optional<Item> get(String key, Option... more) {
        Options options = Options.parse("get", more, Name.PARTITION_KEY, Name.SELECT);
        return get(new Operation(Kind.GET, key, options));
    }

    /**
     * Waits until the item exists, or with {@link Option#version} until it changes or is deleted.
     *
     * @param key of the item
     * @param more version, timeout (30 seconds by default), partitionKey
     * @return what {@link #get} returns after that, or when the timeout is over
     */
    public Optional<Item> await(String key, Option... more) {
        Options options =
                Options.parse("await", more, Name.VERSION, Name.TIMEOUT, Name.PARTITION_KEY);
        Operation get = new Operation(Kind.GET, key, options);
        long patience = options.timeoutOr(Request.LONG_POLL_MS_MAX);
        long first = Clock.now();
        for (long began = first; began - first < patience; began = Clock.now()) {
            Request request = itemRequest(get, new Query());
            request.waitMs = Math.min(Request.LONG_POLL_MS_MAX, patience - (began - first));
            request.addHeader("If-None-Match", entityTag(options.version));
            Reply reply = send(request);
            if (reply == null ? options.version != null : reply.status != 304) {
                return makeItem(reply, get);
            }
            // A server that ends the wait early must not cause a busy loop.
            session.pool.sleep(Math.min(200, began + Math.min(request.waitMs, 1000) - Clock.now()));
        }
        return get(get);
    }

    /**
     * Writes an item.
     *
     * @param key of the item
     * @param value to store
     * @param more ttl, ifAbsent, ifVersion, partitionKey, indexes, contentType, where,
     *         upsert, idempotencyKey
     * @return the item's new version
     */
    public String put(String key, Object value, Option... more) {
        return (String) write(Operation.put(key, value, place(Kind.PUT.parseWithKey(more))));
    }

    /**
     * Changes a part of a JSON value, completely or not at all.
     *
     * @param key of the item
     * @param patch a Map is merged into the value, and null removes a member (RFC 7396). It
     *         can have the operators of {@link Patch}. A List is a JSON Patch (RFC 6902)
     * @param more where, select, ifVersion, ttl (by default the item keeps its deadline),
     *         upsert, partitionKey, idempotencyKey
     * @return the item with its new version, if it exists. Only with select does it have a value
     * @throws KvsException CONFLICT with the code "patch_failed" if the patch does not fit the
     *         value
     */
    @SuppressWarnings("unchecked")
    public Optional<Item> patch(String key, Object patch, Option... more) {
        return (Optional<Item>) write(Operation.patch(key, patch, Kind.PATCH.parseWithKey(more)));
    }

    /**
     * Changes an item that others may change at the same time.
     *
     * <p>The item keeps its content type, index entries and deadline, unless they are given here. A
     * table with a ttl extends the deadline, as with a put. If the new value is a record, it
     * also keeps the members that the record does not declare.
     *
     * @param <T> the type of the value
     * @param key of the item
     * @param change receives what {@link #get} returns, and returns the new value, or an empty
     *         Optional to write nothing. It is called again if the item has changed in the meantime
     * @param more ttl, partitionKey, indexes, contentType, asPut
     * @return the new value
     */
    public <T> Optional<T> update(
            String key, Function<Optional<Item>, Optional<T>> change, Option... more) {
        long deadline = deadline();
        long giveUpAt = deadline - (deadline - Clock.now()) / 3; // a round needs some time
        while (true) {
            Options options = Update.parse(this, more);
            Item old = Readings.watch(
                    withTimeout(deadline - Clock.now()).getWithIndexes(key, options));
            long began = Clock.now();
            Optional<T> value = change.apply(Optional.ofNullable(old));
            deadline += Clock.now() - began;
            if (value.isEmpty()) {
                return value;
            }
            Operation put = Update.replacing(this, old, key, value.get(), options);
            options.ifAbsent = old == null;
            options.ifVersion = old == null ? null : old.version();
            try {
                withTimeout(deadline - Clock.now()).write(put);
                return value;
            } catch (KvsException e) {
                if (e.reason != Reason.CONDITION_FAILED || Clock.now() > giveUpAt) {
                    throw e;
                }
            }
        }
    }

    /**
     * Deletes an item.
     *
     * @param key of the item
     * @param more ifVersion, partitionKey, where, idempotencyKey
     * @return false if it did not exist
     */
    public boolean delete(String key, Option... more) {
        return (boolean) write(new Operation(Kind.DELETE, key, Kind.DELETE.parseWithKey(more)));
    }

    /**
     * Sets a new time to live, by default the table's.
     *
     * @param key of the item
     * @param more ttl, partitionKey, where, idempotencyKey
     * @return false if the item does not exist
     */
    public boolean touch(String key, Option... more) {
        return (boolean) write(new Operation(Kind.TOUCH, key, Kind.TOUCH.parseWithKey(more)));
    }

    /**
     * Increments a counter. A missing item counts as 0. Retries do not count twice.
     *
     * @param key of the counter
     * @param by the amount
     * @param more ttl (only if the item is created), partitionKey, where, idempotencyKey
     * @return the new value
     */
    public long add(String key, long by, Option... more) {
        return (long) write(Operation.add(key, by, Kind.ADD.parseWithKey(more)));
    }

    /**
     * Combines operations into one call: {@code table.batch().put("a", 1).delete("b").run()}.
     *
     * @return an empty batch
     */
    public Batch batch() {
        return new Batch(this, false);
    }

    /**
     * Like {@link #batch}, but as a transaction on this table: either all operations take effect or
     * none.
     *
     * @return an empty batch
     */
    public Batch atomicBatch() {
        return new Batch(this, true);
    }

    /**
     * Lists items in the order of their keys.
     *
     * @param prefix of the keys; "" for all
     * @param more start, end, descending, where, select, partitionKey, withoutValues,
     *         pageSize
     * @return the items
     */
    public Items list(String prefix, Option... more) {
        Options options = Options.parse("list", more, Name.START, Name.END, Name.ORDER, Name.WHERE,
                Name.SELECT, Name.PARTITION_KEY, Name.EXACT, Name.VALUES, Name.LIMIT);
        options.prefix = prefix.isEmpty() ? null : prefix;
        return new Range(this, null, options).items();
    }

    /**
     * Finds items by a secondary index, in the order of its values.
     *
     * @param index its name
     * @param more eq, anyOf, start, end, prefix, descending, where, select, partitionKey,
     *         withoutValues, pageSize
     * @return the items
     */
    public Items query(String index, Option... more) {
        Options options = Options.parse("query", more, Name.EQ, Name.ANY_OF, Name.START, Name.END,
                Name.PREFIX, Name.ORDER, Name.WHERE, Name.SELECT, Name.PARTITION_KEY, Name.EXACT,
                Name.VALUES, Name.LIMIT);
        return new Range(this, Objects.requireNonNullElse(index, ""), options).items();
    }

    /**
     * Reads one page of a {@link #list}. Only the last page has fewer items than the limit.
     *
     * @param more limit, cursor, before, prefix, start, end, descending, where, select,
     *         partitionKey, withoutValues
     * @return the items, and the cursor of the next page
     */
    public Page page(Option... more) {
        return new Range(this, null, pageOptions(more)).page();
    }

    /**
     * Reads one page of a {@link #query}. Only the last page has fewer items than the limit.
     *
     * @param index its name
     * @param more eq, anyOf, and those of {@link #page(Option...)}
     * @return the items, and the cursor of the next page
     */
    public Page page(String index, Option... more) {
        return new Range(this, Objects.requireNonNullElse(index, ""), pageOptions(more)).page();
    }

    /**
     * Counts the items of a {@link #list}. With a filter, the time grows with the range.
     * This is not a snapshot.
     *
     * @param more prefix, start, end, where, partitionKey
     * @return their number
     */
    public long count(Option... more) {
        return new Range(this, null, rangeOptions("count", more)).count();
    }

    /**
     * Counts the items of a {@link #query}.
     *
     * @param index its name
     * @param more eq, anyOf, and those of {@link #count(Option...)}
     * @return their number
     */
    public long count(String index, Option... more) {
        return new Range(this, Objects.requireNonNullElse(index, ""), rangeOptions("count", more))
                .count();
    }

    /**
     * Describes one member of the items of a {@link #list}.
     * This is not a snapshot.
     *
     * @param more statsOf, prefix, start, end, where, partitionKey
     * @return their count, and its sum, min, max and average
     */
    public Stats stats(Option... more) {
        return stats(new Range(this, null, statsOptions(more)).groups());
    }

    /**
     * Describes one member of the items of a {@link #query}.
     *
     * @param index its name
     * @param more eq, anyOf, and those of {@link #stats(Option...)}
     * @return their count, and its sum, min, max and average
     */
    public Stats stats(String index, Option... more) {
        return stats(new Range(this, Objects.requireNonNullElse(index, ""), statsOptions(more))
                             .groups());
    }

    /**
     * Divides the items of a {@link #list} into groups, and describes each.
     * This is not a snapshot.
     *
     * @param more groupBy, statsOf, prefix, start, end, where, partitionKey
     * @return the Stats by the value of the path; with several paths, by a List of values
     */
    public Map<Object, Stats> groups(Option... more) {
        return new Range(this, null, groupOptions(more)).groups();
    }

    /**
     * Divides the items of a {@link #query} into groups, and describes each.
     *
     * @param index its name
     * @param more eq, anyOf, and those of {@link #groups(Option...)}
     * @return the Stats by the value of the path; with several paths, by a List of values
     */
    public Map<Object, Stats> groups(String index, Option... more) {
        return new Range(this, Objects.requireNonNullElse(index, ""), groupOptions(more)).groups();
    }

    /**
     * Follows the result of a {@link #list}.
     * The client keeps the whole result in memory.
     *
     * @param more prefix, start, end, descending, where, select, partitionKey, withoutValues, and
     *         limit, which is at most 100
     * @return the first result, and another whenever that changes
     */
    public Live live(Option... more) {
        return new Range(this, null, liveOptions(more)).live();
    }

    /**
     * Follows the result of a {@link #query}.
     *
     * @param index its name
     * @param more eq, anyOf, and those of {@link #live(Option...)}
     * @return the first result, and another whenever that changes
     */
    public Live live(String index, Option... more) {
        return new Range(this, Objects.requireNonNullElse(index, ""), liveOptions(more)).live();
    }

    /**
     * Adds a secondary index, and waits until it is built, however long that takes. If the table
     * already has the same one, that is no error, and needs no administrator's token.
     *
     * @param index its name
     * @param definition the members to index, and after a colon their types, by default string:
     *         "$.customer", "$.tags[*]", "$.status,$.total:string,number"
     * @param more unique, withoutWaiting
     * @throws KvsException CONFLICT with the code "index_refused" if stored items do not fit it
     */
    public void addIndex(String index, String definition, Option... more) {
        Options options = Options.parse("addIndex", more, Name.UNIQUE, Name.WAIT);
        Indexes.add(this, index, definition, options.unique);
        if (options.waitsForIndex) {
            Indexes.waitUntilBuilt(this, index);
        }
        if (options.waitsForIndex && options.unique != null) {
            Indexes.waitUntilChecked(this, now -> Indexes.find(now, index) != null, null);
        }
    }

    /**
     * Removes a secondary index. If there is none, that is no error.
     *
     * @param index its name
     */
    public void dropIndex(String index) {
        Indexes.drop(this, index);
    }

    /**
     * Follows the changes of the table. Iterating throws CHANGES_GONE if the changes after the
     * cursor have been discarded.
     *
     * @param prefix of the keys; "" for all
     * @param more after, withoutValues
     * @return the changes after this call, or after the cursor
     */
    public Watch watch(String prefix, Option... more) {
        Options options = Options.parse("watch", more, Name.AFTER, Name.VALUES);
        Query query = new Query().add("partition_key", partitionKey);
        query.add("values", options.withValues);
        query.add("prefix", prefix.isEmpty() ? null : prefix);
        String after = Objects.requireNonNullElse(options.after, "");
        return new Watch(this, path() + "/changes" + query, after);
    }

    /**
     * Waits until a lock is free, and acquires it: {@code try (Lock lock = jobs.lock("nightly"))}.
     *
     * @param key of the lock's item
     * @param more ttl (15 seconds by default), after which the lock expires unless it is renewed,
     *         which happens automatically; timeout; value
     * @return the held lock
     * @throws KvsException CONDITION_FAILED if the timeout is over
     */
    public Lock lock(String key, Option... more) {
        Options options = Options.parse("lock", more, Name.TTL, Name.TIMEOUT, Name.VALUE);
        Matcher ttl = MILLISECONDS.matcher(Objects.requireNonNullElse(options.ttl, "15000ms"));
        if (!ttl.matches()) {
            throw KvsException.invalid("a lock needs a ttl, because its holder may die");
        }
        Table table = new Table(session, name, timeout, null, "all", mapper, partitionKey);
        long waitMs = options.timeoutOr(Long.MAX_VALUE);
        return Lock.acquire(table, key, options.value, Long.parseLong(ttl.group(1)), waitMs);
    }

    @Override
    public String toString() {
        return "kvs table " + name;
    }

    String path() {
        return "/v1/tables/" + name;
    }

    /** Returns the deadline of a call that begins now. */
    long deadline() {
        return Session.deadline(timeout);
    }

    Table withTimeout(long ms) {
        return new Table(session, name, ms, read, acks, mapper, partitionKey);
    }

    /** Gives the options of a call the partition key from {@link #within}. */
    Options place(Options options) {
        options.mapper = mapper;
        if (partitionKey == null) {
            return options;
        }
        if (options.partitionKey != null && !Arrays.equals(options.partitionKey, partitionKey)) {
            throw KvsException.invalid(
                    "this Table is within another partition key: leave out partitionKey");
        }
        options.partitionKey = partitionKey;
        return options;
    }

    private static Options pageOptions(Option[] given) {
        return Options.parse("page", given, Name.PAGE_LIMIT, Name.CURSOR, Name.BEFORE, Name.EQ,
                Name.ANY_OF, Name.PREFIX, Name.START, Name.END, Name.ORDER, Name.WHERE, Name.SELECT,
                Name.PARTITION_KEY, Name.VALUES);
    }

    static Options rangeOptions(String method, Option[] given, Name... more) {
        var range = Stream.of(Name.EQ, Name.ANY_OF, Name.PREFIX, Name.START, Name.END, Name.WHERE,
                Name.PARTITION_KEY);
        return Options.parse(
                method, given, Stream.concat(range, Stream.of(more)).toArray(Name[] ::new));
    }

    static Options statsOptions(Option[] given) {
        Options options = rangeOptions("stats", given, Name.OF);
        if (options.of == null) {
            throw KvsException.invalid("stats needs the option statsOf; or use count");
        }
        return options;
    }

    static Options groupOptions(Option[] given) {
        Options options = rangeOptions("groups", given, Name.GROUP_BY, Name.OF);
        if (options.groupBy == null) {
            throw KvsException.invalid("groups needs the option groupBy; or use stats");
        }
        return options;
    }

    private static Options liveOptions(Option[] given) {
        return rangeOptions("live", given, Name.ORDER, Name.SELECT, Name.VALUES, Name.PAGE_LIMIT);
    }

    static Stats stats(Map<Object, Stats> groups) {
        return groups.getOrDefault(List.of(), Stats.NONE);
    }

    private Optional<Item> get(Operation get) {
        Request request = itemRequest(get, new Query());
        request.isForAnyReplica = "any".equals(read);
        return makeItem(send(request), get);
    }

    /** Returns null if the item does not exist. */
    private Item getWithIndexes(String key, Options options) {
        Operation get = new Operation(Kind.GET, key, options);
        Request request = itemRequest(get, new Query().add("format", "envelope"));
        request.parser = this::parseEnvelope;
        Reply reply = send(request);
        return reply == null ? null : (Item) reply.value;
    }

    /** Returns the result of a write, as it would be in a batch. */
    private Object write(Operation operation) {
        Options options = place(operation.options);
        if (operation.needsBatch()) {
            new BatchRequest(
                    this, List.of(operation), options.idempotencyKey, BatchRequest.Form.PLAIN)
                    .send(deadline());
            if (operation.result instanceof KvsException error) {
                throw error;
            }
            return operation.result;
        }
        Request request = itemRequest(operation,
                new Query().add("ttl", options.ttl).add("upsert", options.upsert ? true : null));
        request.useKey(options.idempotencyKey);
        request.addHeader("If-None-Match", options.ifAbsent ? "*" : null);
        request.addHeader(
                "If-Match", options.ifVersion == null ? null : '"' + options.ifVersion + '"');
        if (operation.kind == Kind.DELETE) {
            return send(request) != null;
        }
        request.setBody(operation.body());
        Reply reply = send(request);
        return operation.kind == Kind.PATCH ? makeItem(reply, operation) : reply.version();
    }

    private Request itemRequest(Operation operation, Query query) {
        query.add("partition_key", place(operation.options).partitionKey);
        query.add("where", operation.options.where);
        query.add("select", operation.options.select);
        if (operation.kind == Kind.GET) {
            query.add("read", read);
        } else {
            query.add("acks", acks);
        }
        String path = path() + "/items/" + Values.escape(operation.keyBytes) + query;
        Request request = new Request(operation.kind.name(), path);
        request.routingKey = operation.routingKey();
        if (operation.kind != Kind.DELETE) {
            request.parser = Table::checkVersion;
        }
        return request;
    }

    /** Returns null if the item does not exist. */
    private Reply send(Request request) {
        Reply reply = session.call(request, timeout);
        if (reply.code().equals("not_found")) {
            return null;
        }
        if (!reply.isSuccess()) {
            throw request.error(reply);
        }
        return reply;
    }

    private static String entityTag(String version) {
        return version == null || version.equals("*") ? version : '"' + version + '"';
    }

    private static Reply checkVersion(Reply reply) {
        Objects.requireNonNull(reply.version(), "it has no ETag");
        return reply;
    }

    private Reply parseEnvelope(Reply reply) {
        reply.value = Item.of(reply.json(), mapper);
        return checkVersion(reply);
    }

    private static Optional<Item> makeItem(Reply reply, Operation operation) {
        if (reply == null) {
            return Optional.empty();
        }
        Instant expiresAt = Item.time(reply.headers.get("kvs-expires-at"));
        // A patch has a body only with select.
        byte[] data = operation.kind == Kind.GET || reply.body.length > 0 ? reply.body : null;
        return Optional.of(
                new Item(operation.key, operation.partitionKey(), data, reply.contentType(),
                        reply.version(), expiresAt, Map.of(), operation.options.mapper));
    }
}
