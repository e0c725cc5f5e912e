// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import kvs.client.KvsException.Outcome;
import kvs.client.KvsException.Reason;
import kvs.client.Options.Name;

/**
 * A client for kvs, a durable, distributed, in-memory key-value store. Clients are thread-safe. The
 * jar contains more examples in META-INF/README.md.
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
    private static final int ASYNC_THREADS = 64;
    private static final Pattern PATH = Pattern.compile("/[!-~]*");

    private final Session session;
    private final ExecutorService threads =
            Executors.newFixedThreadPool(ASYNC_THREADS, task -> Threads.daemon("kvs", task));

    private Client(Session session) {
        this.session = session;
    }

    /**
     * Creates a client. It connects on the first call.
     *
     * @param endpoints one or more servers of the cluster, separated by commas
     * @param options token, tokenFile, caFile, tls, timeout, tryTimeout, retriesPerSecond,
     *         maxAnswer, Jackson.mapper
     * @return the client
     */
    public static Client connect(String endpoints, Option... options) {
        Options settings = Options.parse("connect", options, Name.TOKEN, Name.TOKEN_FILE, Name.TLS,
                Name.TIMEOUT, Name.TRY_TIMEOUT, Name.RETRIES_PER_SECOND, Name.MAX_ANSWER,
                Name.MAPPER);
        return new Client(new Session(endpoints, settings));
    }

    /**
     * Runs a task on the client's thread pool: {@code client.async(() -> shop.get("42"))}. Up to 64
     * tasks run at a time, others wait.
     *
     * @param <T> the type of the result
     * @param work the task
     * @return its result
     */
    public <T> CompletableFuture<T> async(Supplier<T> work) {
        return CompletableFuture.supplyAsync(session.withinRunning(work), threads);
    }

    /**
     * Gives access to the items of a table. Does not check that it exists.
     *
     * @param name of the table
     * @param options for all calls made with it: timeout, read, acks, Jackson.mapper
     * @return the table
     */
    public Table table(String name, Option... options) {
        Options given =
                Options.parse("table", options, Name.TIMEOUT, Name.READ, Name.ACKS, Name.MAPPER);
        Mapper mapper = given.mapper == null ? session.mapper : given.mapper;
        return new Table(session, name, given.timeoutOr(session.timeout), given.read, given.acks,
                mapper, null);
    }

    /**
     * Runs a function, and commits its writes completely or not at all. If anything that it has
     * read has changed meanwhile, it is called again, so it must have no other effects. If it
     * throws, nothing is written. On its thread, other calls of this client on items are refused.
     *
     * @param <T> the type of the result
     * @param function reads and writes with its argument; it may return null
     * @param options timeout: of each request, and for further runs after the first conflict
     * @return the result of its last run
     * @throws KvsException CONFLICT if its items keep changing until the timeout
     */
    public <T> T transaction(Function<Transaction, T> function, Option... options) {
        Options given = Options.parse("transaction", options, Name.TIMEOUT);
        return Transaction.run(session, given.timeoutOr(session.timeout), function);
    }

    /**
     * Begins a transaction that is a list of operations, and takes one request: {@code
     * client.operations().add(stock, "tea", -1).put(orders, "o1", "tea").commit()}.
     *
     * @return an empty list
     */
    public Operations operations() {
        return new Operations(session);
    }

    /**
     * Reads items of any tables as of one moment.
     *
     * @param items from {@link Table#item}
     * @param options timeout
     * @return each item, if it exists
     */
    public List<Optional<Item>> read(List<ItemName> items, Option... options) {
        Options given = Options.parse("read", options, Name.TIMEOUT);
        return new Commit(session, given.timeoutOr(session.timeout), Step.getsOf(items))
                .read()
                .stream()
                .map(Commit::itemIn)
                .toList();
    }

    /**
     * Lists the tables.
     *
     * @return the settings of each
     */
    public List<Map<String, Object>> tables() {
        return Json.list(Json.object(request("GET", "/v1/tables", null)).get("tables"));
    }

    /**
     * Creates a table, unless it already exists with these settings. Then the call needs no
     * administrator's token. The numbers of partitions and replicas may differ, and the table may
     * have further indexes.
     *
     * @param name of the table
     * @param settings as in POST /v1/tables: partitions, replication_factor, ttl and so on.
     *         "indexes" maps names to the path of the indexed member in JSON values, such as
     *         "/customer" or "/total:number". With the path "", {@link Table#put} specifies the
     *         values to index. {@link Table#addIndex} has more forms. "unique" maps the names of
     *         unique indexes to "table" or "partition_key". "check" is a filter that every new
     *         value must pass. With "keep_previous", changes have {@link Change#previous}
     * @param options ifAbsent: an existing table is no error, whatever its settings are
     * @return the settings in effect
     * @throws KvsException CONFLICT if the table exists with other settings
     */
    public Map<String, Object> createTable(
            String name, Map<String, ?> settings, Option... options) {
        Options given = Options.parse("createTable", options, Name.IF_ABSENT);
        String path = table(name).path();
        Map<String, Object> body = new LinkedHashMap<>(settings);
        body.put("name", name);
        if (settings.get("indexes") instanceof Map<?, ?> indexes) {
            Object unique = Objects.requireNonNullElse(body.remove("unique"), Map.of());
            body.put("indexes", defineIndexes(indexes, Json.object(unique)));
        }
        try {
            return Json.object(request("POST", "/v1/tables", body, Option.repeatable()));
        } catch (KvsException refusal) {
            if (!refusal.code.equals("already_exists") && !refusal.code.equals("forbidden")) {
                throw refusal;
            }
            Map<String, Object> found = describe(path, refusal);
            String setting = given.ifAbsent ? null : TableSettings.findDifference(body, found);
            if (setting == null) {
                return found;
            }
            String message = "the table " + name + " exists, but differs in '" + setting
                    + "'. Change the table, or accept it as it is with ifAbsent()";
            throw new KvsException(Reason.CONFLICT, message, "already_exists", Outcome.NOT_APPLIED);
        }
    }

    private Map<String, Object> describe(String path, KvsException ifAbsent) {
        try {
            return Json.object(request("GET", path, null));
        } catch (KvsException e) {
            boolean isAbsent = e.reason == Reason.NOT_FOUND || e.reason == Reason.ACCESS_DENIED;
            throw isAbsent ? ifAbsent : e;
        }
    }

    /**
     * Changes a table. With a "check", it waits until the stored items have passed that, however
     * long this takes.
     *
     * @param name of the table
     * @param changes as in PATCH /v1/tables/NAME: check, keep_previous, ttl and so on
     * @return the settings in effect
     * @throws KvsException CONFLICT with the code "index_refused" if a stored item fails the check.
     *         The former check then stays
     */
    public Map<String, Object> changeTable(String name, Map<String, ?> changes) {
        Table table = table(name);
        Map<String, Object> changed = Json.object(request("PATCH", table.path(), changes));
        if (changes.get("check") instanceof String check && !check.isEmpty()) {
            return Indexes.waitUntilChecked(table, now -> check.equals(now.get("check")), changed);
        }
        return changed;
    }

    /**
     * Deletes a table and all its items.
     *
     * @param name of the table
     */
    public void deleteTable(String name) {
        request("DELETE", table(name).path(), null);
    }

    /**
     * Calls any other method of the API (see /openapi.json of a server). Requests other than GET
     * are retried only if they were certainly not applied, or with {@link Option#repeatable}.
     *
     * @param verb for example "GET"
     * @param path percent-encoded, for example "/v1/nodes"
     * @param body a value as for {@link Table#put}, or null
     * @param options repeatable, timeout
     * @return the response as {@link Item#value} would return it, or null if it is empty
     */
    public Object request(String verb, String path, Object body, Option... options) {
        Options given = Options.parse("request", options, Name.REPEATABLE, Name.TIMEOUT);
        if (!PATH.matcher(path).matches()) {
            throw KvsException.invalid(
                    "invalid path '" + path + "': it must begin with / and be percent-encoded");
        }
        Request request = new Request(verb, path);
        if (body != null) {
            request.setBody(Values.encodeBody(verb, body));
        }
        request.isHarmlessTwice = given.repeatable;
        request.parser = Client::parseBody;
        Reply reply = session.call(request, given.timeoutOr(session.timeout));
        if (!reply.isSuccess()) {
            throw request.error(reply);
        }
        return reply.value;
    }

    /** Closes all connections. Calls in progress, watches and further calls fail as "closed". */
    @Override
    public void close() {
        session.pool.close();
        threads.shutdown();
    }

    @Override
    public String toString() {
        var urls = session.map.servers().stream().map(server -> server.url).toList();
        return "kvs client of " + String.join(", ", urls);
    }

    private static List<Map<String, Object>> defineIndexes(Map<?, ?> indexes, Map<?, ?> unique) {
        if (!indexes.keySet().containsAll(unique.keySet())) {
            throw KvsException.invalid("unique names an index that is not in indexes");
        }
        List<Map<String, Object>> all = new ArrayList<>();
        indexes.forEach(
                (name, text)
                        -> all.add(Indexes.define(name, String.valueOf(text), unique.get(name))));
        return all;
    }

    private static Reply parseBody(Reply reply) {
        if (reply.body.length > 0) {
            reply.value = Values.decode(reply.body, reply.contentType());
        }
        return reply;
    }
}
