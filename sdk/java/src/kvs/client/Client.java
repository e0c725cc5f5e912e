// SPDX-License-Identifier: MIT
package kvs.client;

import static kvs.client.Json.*;

import java.util.*;
import java.util.concurrent.*;
import java.util.function.Supplier;

/**
 * A client for kvs, a durable, distributed, in-memory key-value store. Clients are thread-safe.
 * The jar contains more examples in META-INF/README.md.
 *
 * <pre>{@code
 * try (Client client = Client.connect("http://127.0.0.1:9200")) {
 *     Table shop = client.table("orders");
 *     shop.put("42", Map.of("customer", "ann", "total", 10), ttl(Duration.ofMinutes(30)));
 *     for (Item item : shop.query("customer", eq("ann"))) {
 *         System.out.println(item.key() + " " + item.map().get("total") + " " + item.version());
 *     }
 * }
 * }</pre>
 */
public final class Client implements AutoCloseable {
    private static final int THREADS = 64; // for `async`

    final Calls calls;
    private final ExecutorService threads = Executors.newFixedThreadPool(THREADS, work -> {
        Thread thread = new Thread(work, "kvs");
        thread.setDaemon(true);
        return thread;
    });

    private Client(Calls calls) {
        this.calls = calls;
    }

    /**
     * Creates a client. It connects on the first call. `endpoints` are one or more servers of the
     * cluster, separated by commas. Options: token, caFile, tls, timeout, tryTimeout,
     * retriesPerSecond, maxAnswer.
     */
    public static Client connect(String endpoints, Option... options) {
        return new Client(new Calls(endpoints,
                Option.of("connect", options,
                        "token tls timeout try_timeout retries_per_second max_answer")));
    }

    /**
     * Runs a task on the client's thread pool: {@code client.async(() -> shop.get("42"))}. Up to
     * 64 tasks run at a time, others wait.
     */
    public <T> CompletableFuture<T> async(Supplier<T> work) {
        return CompletableFuture.supplyAsync(work, threads);
    }

    /**
     * Returns a Table for reading and writing items. Does not check that it exists. Options, for
     * all calls made with it: timeout, read, acks.
     */
    public Table table(String name, Option... options) {
        return new Table(calls, name, Option.of("table", options, "timeout read acks"));
    }

    /** Returns all tables with their settings. */
    public List<Map<String, Object>> tables() {
        return list(object(request("GET", "/v1/tables", null)).get("tables"));
    }

    /**
     * Creates a table, unless it already exists. Returns its settings.
     *
     * @param settings as in POST /v1/tables: partitions, replication_factor, ttl and so on.
     * `indexes` maps names to the path of the indexed member in JSON values: {@code
     * Map.of("customer", "/customer", "total", "/total:number")}. With the path "", `put`
     * specifies the values to index
     */
    public Map<String, Object> createTable(String name, Map<String, ?> settings) {
        String path = table(name).path();
        Map<String, Object> wanted = new LinkedHashMap<>(settings);
        wanted.put("name", name);
        if (settings.get("indexes") instanceof Map<?, ?> indexes) {
            wanted.put("indexes",
                    indexes.entrySet()
                            .stream()
                            .map(index -> {
                                String[] parts = (index.getValue() + ":string")
                                                         .split(":", 3); // the default type
                                return parts[0].isEmpty()
                                        ? Map.of("name", index.getKey(), "type", parts[1])
                                        : Map.of("name", index.getKey(), "type", parts[1], "path",
                                                parts[0]);
                            })
                            .toList());
        }
        try {
            return object(request("POST", "/v1/tables", wanted, Option.repeatable()));
        } catch (KvsException e) {
            if (!e.code.equals("already_exists")) {
                throw e;
            }
            return object(request("GET", path, null));
        }
    }

    /** Deletes a table and all its items. */
    public void deleteTable(String name) {
        request("DELETE", table(name).path(), null);
    }

    /**
     * Calls any other method of the API (see /openapi.json of a server). Requests other than GET
     * are retried only if they were certainly not applied, or with the option `repeatable`.
     * Options: repeatable, timeout.
     */
    public Object request(String verb, String path, Object body, Option... options) {
        Map<String, Object> o = Option.of("request", options, "repeatable timeout");
        KvsException.check(path.matches("/[!-~]*"),
                "invalid path '" + path + "': it must begin with / and be percent-encoded");
        Request r = new Request(verb, path, null, body == null ? null : Values.encode(body, null));
        r.repeatable = o.containsKey("repeatable");
        r.read = reply -> {
            reply.value =
                    reply.body.length == 0 ? null : Values.decode(reply.body, reply.contentType());
            return reply;
        };
        long timeout = (long) o.getOrDefault("timeout", calls.timeout());
        return calls.call(r, timeout).orThrow(r).value;
    }

    /** Closes all connections. Further calls fail. */
    @Override
    public void close() {
        calls.close();
        threads.shutdown();
    }

    @Override
    public String toString() {
        return "kvs client of " + String.join(", ", calls.map.servers.keySet());
    }
}
