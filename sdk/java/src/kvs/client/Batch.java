// SPDX-License-Identifier: MIT
package kvs.client;

import static java.util.stream.Collectors.groupingBy;
import static kvs.client.Json.object;

import java.io.ByteArrayOutputStream;
import java.util.*;
import java.util.concurrent.*;
import kvs.client.KvsException.*;

/**
 * Any number of operations in one call. Those on the same partition take effect in order, the
 * others in any order. The methods are those of Table.
 *
 * The operations are split by partition, and the parts are sent in parallel. If those of one
 * partition do not fit into one request, the next request is sent after the previous one has
 * succeeded.
 */
public final class Batch {
    private static final int OPERATIONS_MAX = 10_000;
    private static final int BYTES_MAX = (16 << 20) - 4096;
    private static final int PARALLEL_MAX = 8; // threads per batch

    private final Table table;
    private final List<Operation> operations = new ArrayList<>();

    Batch(Table table) {
        this.table = table;
    }

    private boolean isAtomic() {
        return table.options.containsKey("atomic");
    }

    public Batch get(String key, Option... more) {
        return append("get", key, null, more);
    }

    public Batch put(String key, Object value, Option... more) {
        return append("put", key, value, more);
    }

    public Batch delete(String key, Option... more) {
        return append("delete", key, null, more);
    }

    public Batch touch(String key, Option... more) {
        return append("touch", key, null, more);
    }

    public Batch add(String key, long by, Option... more) {
        return append("add", key, by, more);
    }

    private Batch append(String kind, String key, Object value, Option[] more) {
        operations.add(new Operation(kind, key, value, more, "").encode());
        return this;
    }

    /**
     * Runs all operations and returns their results, in order. Throws BATCH_FAILED if any failed:
     * `results` then contains an exception in place of each failed one. To be able to repeat a
     * batch whose outcome is unknown, pass an idempotencyKey of your own.
     */
    public List<Object> run(Option... more) {
        String key = (String) Option.of("run", more, "idempotency_key").get("idempotency_key");
        table.calls.follow(Calls.now() + table.timeout());
        ClusterMap.Places places = table.calls.map.places(isAtomic() ? null : table.name);
        var parts = operations.stream().collect(groupingBy(one -> places.partition(one.place)));
        // The requests need new threads, because all threads of `async` may be waiting here.
        var threads = Executors.newFixedThreadPool(PARALLEL_MAX);
        Executor executor = parts.size() == 1 ? Runnable::run : threads;
        List<CompletableFuture<Void>> runs = new ArrayList<>();
        parts.forEach((at, some) -> runs.add(CompletableFuture.runAsync(() -> {
            List<Operation> left = some;
            for (int n = 0; !left.isEmpty(); n++) {
                // The idempotency key of each request is derived from `key`, so repeating a batch
                // repeats the same requests.
                left = send(left, key == null ? null : key + "." + at + "." + n);
            }
        }, executor)));
        threads.shutdown();
        runs.forEach(CompletableFuture::join);

        List<Object> results = new ArrayList<>(operations.stream().map(one -> one.result).toList());
        var failed = results.stream().filter(KvsException.class ::isInstance).toList();
        if (!failed.isEmpty()) {
            KvsException first = (KvsException) failed.get(0);
            Reply last = new Reply("").because(first.code, "", first.getMessage());
            last.status = first.status;
            String message = "batch in " + table.name + ": " + failed.size() + " of "
                    + results.size() + " operations failed, the first: " + first.getMessage()
                    + ". `results` has all";
            throw new KvsException(Reason.BATCH_FAILED, message, first.outcome, last, key, results);
        }
        return results;
    }

    /**
     * Sends as many operations as fit into one request and sets their results. Returns the
     * remaining operations. If the request failed, sets the results of all operations, and returns
     * none.
     */
    List<Operation> send(List<Operation> every, String key) {
        ByteArrayOutputStream body = new ByteArrayOutputStream();
        int count = 0;
        while (count < every.size()
                && (isAtomic() || count == 0
                        || count < OPERATIONS_MAX
                                && body.size() + every.get(count).line.length <= BYTES_MAX)) {
            body.writeBytes(every.get(count++).line);
        }
        List<Operation> some = every.subList(0, count);
        List<Operation> rest = every.subList(count, every.size());
        Request r = new Request("POST",
                table.path() + "/batch" + Values.query(table.options, "acks atomic"),
                some.get(0).place, new Values.Encoded(body.toByteArray(), "application/x-ndjson"));
        r.read = reply -> {
            List<Reply> lines = reply.text()
                                        .lines()
                                        .map(line -> new Reply(object(Json.read(line)), reply))
                                        .toList();
            KvsException.check(lines.size() == some.size(), lines.size() + " results");
            for (int i = 0; i < lines.size(); i++) {
                some.get(i).read(lines.get(i), r.doubt, lines.size() == 1 ? r.key : null);
            }
            // If one operation is worth retrying, all are sent again under the same key.
            return lines.stream()
                    .filter(one -> one.status >= 500 && one.isPassing())
                    .findFirst()
                    .orElse(reply);
        };
        try {
            r.identify(key, table.calls.map);
            table.calls.call(r, table.timeout()).orThrow(r);
            return rest;
        } catch (KvsException e) {
            some.forEach(one -> one.result = e);
            // With a key, an earlier call may have applied these operations.
            KvsException notSent = key != null
                    ? e
                    : new KvsException(Reason.UNAVAILABLE,
                            "not sent, because an operation before it failed: " + e.getMessage(),
                            "not_sent", Outcome.NOT_APPLIED);
            rest.forEach(one -> one.result = notSent);
            return List.of();
        }
    }
}
