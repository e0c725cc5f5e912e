// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import kvs.client.BatchRequest.Form;
import kvs.client.KvsException.Outcome;
import kvs.client.KvsException.Reason;
import kvs.client.Operation.Kind;
import kvs.client.Options.Name;

/**
 * Any number of operations in one call. Those on the same partition take effect in order, the
 * others in any order. Not thread-safe.
 *
 * <p>The operations are split by server, and the parts are sent in parallel. If those of one
 * part do not fit into one request, the next request is sent after the previous one has
 * succeeded.
 */
public final class Batch {
    private static final int OPERATIONS_MAX = 10_000;
    private static final int BYTES_MAX = (16 << 20) - 4096;
    private static final int THREADS_MAX = 8;
    // Versions that no item has. They record the form of a batch.
    private static final String DIVIDED = "4294967295-1";
    private static final String WHOLE = "4294967295-0";

    private final Table table;
    private final boolean isAtomic;
    private final List<Operation> operations = new ArrayList<>();
    // It restarts whenever a request succeeds, so that it limits waiting, but not the batch's size.
    private volatile long deadline;

    Batch(Table table, boolean isAtomic) {
        this.table = table;
        this.isAtomic = isAtomic;
    }

    /**
     * Adds a {@link Table#get}. Its result is an {@code Optional<Item>}.
     *
     * @param key of the item
     * @param more partitionKey, select, where
     * @return this batch
     */
    public Batch get(String key, Option... more) {
        return append(new Operation(Kind.GET, key, Kind.GET.parse(more)));
    }

    /**
     * Adds a {@link Table#put}. Its result is the version.
     *
     * @param key of the item
     * @param value to store
     * @param more ttl, ifAbsent, ifVersion, partitionKey, indexes, contentType, where
     * @return this batch
     */
    public Batch put(String key, Object value, Option... more) {
        return append(Operation.put(key, value, table.place(Kind.PUT.parse(more))));
    }

    /**
     * Adds a {@link Table#patch}. Its result is an {@code Optional<Item>}.
     *
     * @param key of the item
     * @param patch a Map or a List
     * @param more where, select, ifVersion, ttl, partitionKey
     * @return this batch
     */
    public Batch patch(String key, Object patch, Option... more) {
        return append(Operation.patch(key, patch, Kind.PATCH.parse(more)));
    }

    /**
     * Adds a {@link Table#delete}. Its result is whether the item existed.
     *
     * @param key of the item
     * @param more ifVersion, partitionKey, where
     * @return this batch
     */
    public Batch delete(String key, Option... more) {
        return append(new Operation(Kind.DELETE, key, Kind.DELETE.parse(more)));
    }

    /**
     * Adds a {@link Table#touch}. Its result is whether the item exists.
     *
     * @param key of the item
     * @param more ttl, partitionKey, where
     * @return this batch
     */
    public Batch touch(String key, Option... more) {
        return append(new Operation(Kind.TOUCH, key, Kind.TOUCH.parse(more)));
    }

    /**
     * Adds a {@link Table#add}. Its result is the sum, a Long.
     *
     * @param key of the counter
     * @param by the amount
     * @param more ttl, partitionKey, where
     * @return this batch
     */
    public Batch add(String key, long by, Option... more) {
        return append(Operation.add(key, by, Kind.ADD.parse(more)));
    }

    /**
     * Adds a check, which changes nothing, but fails an atomic batch unless its condition holds.
     *
     * @param key of the item
     * @param more ifVersion, ifAbsent, ifPresent, where, partitionKey
     * @return this batch
     */
    public Batch check(String key, Option... more) {
        return append(new Operation(Kind.CHECK, key, Kind.CHECK.parse(more)));
    }

    /**
     * Runs all operations.
     *
     * @param more idempotencyKey: one of your own, to be able to repeat a batch whose outcome is
     *         unknown
     * @return the results, in the order of the operations
     * @throws KvsException BATCH_FAILED if any failed; see {@link KvsException#results}
     */
    public List<Object> run(Option... more) {
        String key = Options.parse("run", more, Name.IDEMPOTENCY_KEY).idempotencyKey;
        if ("".equals(key)) {
            throw KvsException.invalid("the idempotencyKey is empty");
        }
        table.session.refuseBypass();
        List<Object> results = new ArrayList<>();
        if (operations.isEmpty()) {
            return results;
        }
        boolean onlyReads = operations.stream().allMatch(Operation::onlyReads);
        KvsException cause = send(onlyReads ? null : key); // reads have nothing to repeat
        int failed = 0;
        for (Operation operation : operations) {
            results.add(operation.result);
            if (operation.result instanceof KvsException error) {
                cause = cause == null ? error : cause;
                failed++;
            }
        }
        if (failed == 0) {
            return results;
        }
        String count = failed + " of " + results.size() + " operations failed: ";
        String message = "batch in " + table.name + ": " + count + cause.getMessage();
        throw new KvsException(message + ". e.results has all", cause, key, results);
    }

    private Batch append(Operation operation) {
        table.place(operation.options);
        operation.line(); // so that it is checked now, and later changes of the value do not count
        operations.add(operation);
        return this;
    }

    /** Sets the results. If an atomic batch fails, returns the cause. */
    private KvsException send(String key) {
        deadline = table.deadline();
        // The form of the keys must not change, because a newer client may repeat the batch.
        if (isAtomic) {
            String derived = key == null ? null : key + ".-1.0";
            var request = new BatchRequest(table, operations, derived, Form.ATOMIC);
            request.send(deadline);
            return request.cause();
        }
        Map<Object, List<Operation>> parts;
        try {
            parts = divide(key);
        } catch (KvsException e) {
            KvsException error = new KvsException(e, key);
            operations.forEach(operation -> operation.result = error);
            return null;
        }
        List<Runnable> tasks = new ArrayList<>();
        parts.forEach((partition, part) -> {
            tasks.add(() -> sendInOrder(part, key == null ? null : key + "." + partition + "."));
        });
        Threads.runAll(tasks, THREADS_MAX);
        return null;
    }

    private void sendInOrder(List<Operation> part, String keyPrefix) {
        KvsException error = null;
        int number = 0;
        for (List<Operation> some : splitBySize(part)) {
            String key = keyPrefix == null ? null : keyPrefix + number++;
            BatchRequest request = new BatchRequest(table, some, key, Form.PLAIN);
            if (error != null) {
                request.skip(error);
                continue;
            }
            while (request != null && (error = request.send(deadline)) == null) {
                deadline = table.deadline();
                request = request.rest();
            }
        }
    }

    /**
     * Returns the operations by leader. A repetition must have the same requests, even if leaders
     * have moved, so with a key they are by partition; -1 stands for the whole batch. They are also
     * by partition if the batch reads and writes. See "Repeating a batch" in
     * sdk/client/protocol.md.
     */
    private Map<Object, List<Operation>> divide(String key) {
        table.session.loadMap(table.timeout, deadline);
        ClusterMap.Layout layout = table.session.map.layout(table.name);
        Map<Object, List<Operation>> parts = new HashMap<>();
        long reads = operations.stream().filter(Operation::onlyReads).count();
        boolean byLeader = key == null && (reads == 0 || reads == operations.size());
        for (Operation operation : operations) {
            byte[] routingKey = operation.routingKey();
            Object place = byLeader ? layout.destination(routingKey) : layout.root(routingKey);
            parts.computeIfAbsent(place, any -> new ArrayList<>()).add(operation);
        }
        boolean canDivide = layout.seed() != null;
        if (key == null || recordForm(key, canDivide)) {
            return parts;
        }
        if (canDivide) {
            return Map.of(-1, operations);
        }
        String message = "repeating this batch needs a map with its table";
        throw new KvsException(Reason.OUTCOME_UNKNOWN, message, "not_sent", Outcome.UNKNOWN);
    }

    /** Returns false if an earlier call with this key has taken the other form. */
    private boolean recordForm(String key, boolean isDivided) {
        String name = key + ".how";
        Option version = Option.ifVersion(isDivided ? DIVIDED : WHOLE);
        Table limited = table.withTimeout(deadline - Clock.now());
        try {
            limited.delete(name, version, Option.idempotencyKey(name));
            return true;
        } catch (KvsException e) {
            if (e.status != 412 && e.status != 422) {
                throw e;
            }
            return e.status == 412;
        }
    }

    /** Splits operations into parts that fit into one request. */
    private static List<List<Operation>> splitBySize(List<Operation> all) {
        List<List<Operation>> parts = new ArrayList<>();
        List<Operation> part = null;
        long size = 0;
        for (Operation operation : all) {
            size += operation.line().length;
            if (part == null || size > BYTES_MAX || part.size() == OPERATIONS_MAX) {
                part = new ArrayList<>();
                parts.add(part);
                size = operation.line().length;
            }
            part.add(operation);
        }
        return parts;
    }
}
