// SPDX-License-Identifier: MIT
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import kvs.client.Batch;
import kvs.client.Change;
import kvs.client.Client;
import kvs.client.Item;
import kvs.client.ItemName;
import kvs.client.Json;
import kvs.client.KvsException;
import kvs.client.Lock;
import kvs.client.Operations;
import kvs.client.Option;
import kvs.client.Page;
import kvs.client.Patch;
import kvs.client.Table;
import kvs.client.Transaction;
import kvs.client.Watch;
import kvs.client.Writes;

/** Makes the suite's calls with the Java client: see README.md. */
final class Adapter {
    private static final long SOON_MS = 200; // until a call is interrupted, or its client closed

    /** A call of the suite: ["put", "k", "v", {"ttl": "1h"}]. */
    private static final class Call {
        final String name;
        final List<Object> operands;
        final Map<String, Object> options;

        Call(Object json) {
            List<Object> words = list(json);
            Object last = words.get(words.size() - 1);
            name = (String) words.get(0);
            options = last instanceof Map ? map(last) : Map.of();
            operands = words.subList(1, words.size() - (last instanceof Map ? 1 : 0));
        }

        String text(int index) {
            return index < operands.size() ? (String) operands.get(index) : "";
        }

        long number(int index) {
            return index < operands.size() ? (Long) operands.get(index) : 1;
        }

        Option[] moreWithTtl() {
            Map<String, Object> all = new HashMap<>(options);
            all.put("ttl", text(1));
            return toOptions(all);
        }

        Option[] more() {
            return toOptions(options);
        }
    }

    private final Client client;
    private final Map<String, Object> question;

    private Adapter(Map<String, Object> question) {
        this.question = question;
        List<String> endpoints =
                list(question.get("endpoints")).stream().map(String::valueOf).toList();
        client = Client.connect(String.join(",", endpoints), toOptions(question));
    }

    @SuppressWarnings("unchecked")
    private static Map<String, Object> map(Object json) {
        return (Map<String, Object>) json;
    }

    @SuppressWarnings("unchecked")
    private static List<Object> list(Object json) {
        return json == null ? List.of() : (List<Object>) json;
    }

    /** Converts a result to the form that the suite compares. */
    private static Object shown(Object result) {
        if (result instanceof KvsException error) {
            return shownError(error);
        }
        if (result instanceof List) {
            return list(result).stream().map(Adapter::shown).toList();
        }
        if (result instanceof Optional<?> found) {
            return found.map(Adapter::shown).orElse(false);
        }
        if (!(result instanceof Item item)) {
            return result;
        }
        if (item.data() == null) { // after a patch without select
            return item.version();
        }
        if (item.value() instanceof byte[] bytes) {
            return Map.of("bytes", HexFormat.of().formatHex(bytes));
        }
        boolean isJson = item.contentType().contains("json");
        return isJson ? Map.of("json", Json.write(item.value())) : item.value();
    }

    private static Map<String, Object> shownError(KvsException e) {
        StringBuilder name = new StringBuilder();
        for (String word : e.reason.name().split("_")) {
            name.append(word.charAt(0)).append(word.substring(1).toLowerCase(Locale.ROOT));
        }
        Map<String, Object> error = new HashMap<>();
        error.put("error", name);
        error.put("code", e.code);
        error.put("outcome", e.outcome == null ? null : e.outcome.name().toLowerCase(Locale.ROOT));
        error.put("version", e.version);
        error.put("reason", e.condition);
        error.put("operation", e.operation);
        error.put("index", e.index);
        error.put("keyed", e.idempotencyKey != null);
        error.put("key", e.idempotencyKey);
        error.put("detail", e.getMessage());
        return error;
    }

    /** Parses 100, "100ms", "1s" and "2h"; "none" becomes null. */
    private static Duration duration(Object given) {
        String text = given.toString();
        if (given instanceof Long || text.endsWith("ms")) {
            return Duration.ofMillis(Long.parseLong(text.replace("ms", "")));
        }
        return text.equals("none") ? null : Duration.parse("PT" + text);
    }

    private static Option[] toOptions(Map<String, Object> given) {
        List<Option> options = new ArrayList<>();
        given.forEach((name, value) -> options.add(toOption(name, value)));
        options.removeIf(Objects::isNull);
        return options.toArray(new Option[0]);
    }

    /** Returns null for what is meant for this adapter. */
    private static Option toOption(String name, Object value) {
        switch (name) {
            case "after":
                return Option.after((String) value);
            case "ca_file":
                return Option.caFile((String) value);
            case "content_type":
                return Option.contentType((String) value);
            case "descending":
                return Option.descending();
            case "end":
                return Option.end(value);
            case "eq":
                if (value instanceof List<?> all) {
                    return Option.eq(all.get(0), all.get(1), all.subList(2, all.size()).toArray());
                }
                return Option.eq(value);
            case "exact":
                return Option.exact();
            case "idempotency_key":
                return Option.idempotencyKey((String) value);
            case "as_put":
                return Option.asPut();
            case "if_absent":
                return Option.ifAbsent();
            case "if_present":
                return Option.ifPresent();
            case "if_version":
                return Option.ifVersion((String) value);
            case "indexes":
                return Option.indexes(map(value));
            case "limit":
                return Option.limit(((Long) value).intValue());
            case "unique":
                return Option.unique((String) value);
            case "select":
                return Option.select((String) value);
            case "where":
                return Option.where((String) value);
            case "prefix":
                return Option.prefix((String) value);
            case "max_answer":
                return Option.maxAnswer(((Long) value).intValue());
            case "page_size":
                return Option.pageSize(((Long) value).intValue());
            case "partition_key":
                return Option.partitionKey((String) value);
            case "start":
                return Option.start(value);
            case "timeout":
            case "wait":
                return value instanceof Boolean ? Option.withoutWaiting()
                                                : Option.timeout(duration(value));
            case "token":
                return Option.token((String) value);
            case "token_file":
                return Option.tokenFile((String) value);
            case "try_timeout":
                return Option.tryTimeout(duration(value));
            case "ttl":
                return Option.ttl(duration(value));
            case "version":
                return Option.version((String) value);
            default:
                return null;
        }
    }

    private Table tableOf(Call call) {
        String name = (String) call.options.getOrDefault("table", "t");
        Table table = call.options.get("read") instanceof String read
                ? client.table(name, Option.read(read))
                : client.table(name);
        return call.options.get("within") instanceof String key ? table.within(key) : table;
    }

    private Object run(Call call) {
        Table table = tableOf(call);
        switch (call.name) {
            case "get":
                return table.get(call.text(0), call.more());
            case "wait":
                return table.await(call.text(0), call.more());
            case "put":
                return table.put(call.text(0), call.text(1), call.more());
            case "put_json":
                return table.put(call.text(0), Json.read(call.text(1)));
            case "put_bytes":
                return table.put(call.text(0), HexFormat.of().parseHex(call.text(1)));
            case "delete":
                return table.delete(call.text(0), call.more());
            case "touch":
                return table.touch(call.text(0), call.moreWithTtl());
            case "add":
                return table.add(call.text(0), call.number(1), call.more());
            case "update":
                return table.update(call.text(0),
                        old -> old.map(item -> item.text() + call.text(1)), call.more());
            case "list":
                return table.list(call.text(0), call.more()).stream().map(Item::key).toList();
            case "slow_list":
                return slowList(table, call.number(0));
            case "query":
                return table.query(call.text(0), call.more()).stream().map(Item::key).toList();
            case "batch":
                return runBatch(table.batch(), call);
            case "atomic":
                return runBatch(table.atomicBatch(), call);
            case "commit":
                return commit(call);
            case "read":
                return client.read(call.operands.stream().map(this::nameIn).toList());
            case "transaction":
                return transaction(call);
            case "watch":
                return watch(table, call);
            case "lock":
                return lock(table, call);
            case "request":
                return client.request(call.text(0), call.text(1), null);
            case "create_table":
                return client.createTable(call.text(0), Map.of()).get("name").equals(call.text(0));
            case "together":
                return together(call.operands);
            case "many":
                return many((int) call.number(0), call.operands.get(1));
            case "interrupted":
                return interrupted(call.operands.get(0));
            case "closed":
                soon(client::close);
                return attempt(call.operands.get(0));
            default:
                return runForDocuments(table, call);
        }
    }

    private Object runForDocuments(Table table, Call call) {
        String index = (String) call.options.get("index");
        switch (call.name) {
            case "patch":
                return table.patch(call.text(0), Json.read(call.text(1)), call.more());
            case "increment":
                return table.patch(
                        call.text(0), Patch.increment(call.text(1), call.number(2)), call.more());
            case "pages":
                return pages(table, index, call);
            case "count":
                return index == null ? table.count(call.more()) : table.count(index, call.more());
            case "add_index":
                table.addIndex(call.text(0), call.text(1), call.more());
                return true;
            case "drop_index":
                table.dropIndex(call.text(0));
                return true;
            case "where":
                return Option.where(call.text(0), call.operands.get(1)).value();
            default:
                throw new IllegalArgumentException(call.name);
        }
    }

    private static Map<String, Object> pages(Table table, String index, Call call) {
        List<Object> keys = new ArrayList<>();
        List<Object> values = new ArrayList<>();
        String cursor = (String) call.options.get("cursor");
        do {
            Option[] more = Arrays.copyOf(call.more(), call.more().length + 1);
            more[more.length - 1] = Option.cursor(cursor);
            Page page = index == null ? table.page(more) : table.page(index, more);
            keys.add(page.items().stream().map(Item::key).toList());
            page.items().forEach(item -> values.add(shown(item)));
            cursor = page.next();
        } while (cursor != null && keys.size() < call.number(0));
        return Map.of("keys", keys, "values", values, "next", cursor == null ? false : cursor);
    }

    private static List<String> slowList(Table table, long pauseMs) {
        List<String> keys = new ArrayList<>();
        for (Item item : table.list("")) {
            keys.add(item.key());
            if (keys.size() == 1) {
                new CompletableFuture<>()
                        .completeOnTimeout(0, pauseMs, TimeUnit.MILLISECONDS)
                        .join();
            }
        }
        return keys;
    }

    private static Object runBatch(Batch batch, Call call) {
        call.operands.forEach(operation -> append(batch, new Call(operation)));
        try {
            return batch.run(call.more());
        } catch (KvsException e) {
            return call.options.containsKey("whole") ? e : e.results;
        }
    }

    private static Batch append(Batch batch, Call call) {
        switch (call.name) {
            case "get":
                return batch.get(call.text(0), call.more());
            case "put":
                return batch.put(call.text(0), call.text(1), call.more());
            case "patch":
                return batch.patch(call.text(0), Json.read(call.text(1)), call.more());
            case "delete":
                return batch.delete(call.text(0), call.more());
            case "touch":
                return batch.touch(call.text(0), call.moreWithTtl());
            case "check":
                return batch.check(call.text(0), call.more());
            default:
                return batch.add(call.text(0), call.number(1), call.more());
        }
    }

    private ItemName nameIn(Object words) {
        Call call = new Call(words);
        return tableOf(call).item(call.text(0));
    }

    private Object write(Writes<?> to, Call call) {
        Table table = tableOf(call);
        switch (call.name) {
            case "put":
                return to.put(table, call.text(0), call.text(1), call.more());
            case "patch":
                return to.patch(table, call.text(0), Json.read(call.text(1)), call.more());
            case "delete":
                return to.delete(table, call.text(0), call.more());
            case "add":
                return to.add(table, call.text(0), call.number(1), call.more());
            default:
                return to.check(table, call.text(0), call.more());
        }
    }

    private Object commit(Call call) {
        Operations operations = client.operations();
        for (Object words : call.operands) {
            Call step = new Call(words);
            if (step.name.equals("get")) {
                operations.get(tableOf(step), step.text(0), step.more());
            } else {
                write(operations, step);
            }
        }
        return operations.commit(call.more());
    }

    private Object transaction(Call call) {
        AtomicInteger runs = new AtomicInteger();
        try {
            Object got = client.transaction(tx -> runSteps(tx, call, runs.incrementAndGet()));
            return Map.of("runs", runs.get(), "got", shown(got));
        } catch (IllegalStateException raised) {
            return Map.of("runs", runs.get(), "raised", true);
        }
    }

    private Object ask(Transaction tx, Call step) {
        Table table = tableOf(step);
        if (step.name.equals("count")) {
            return tx.count(table, Option.prefix(step.text(0)));
        }
        if (step.name.equals("sum")) {
            return tx.stats(table, Option.prefix(step.text(0)), Option.statsOf(step.text(1)))
                    .sum()
                    .toPlainString();
        }
        List<Item> items = tx.query(
                table, step.text(0), Option.eq(step.text(1)), Option.descending(), Option.limit(2));
        return String.join(" ", items.stream().map(Item::key).toList());
    }

    private List<Object> runSteps(Transaction tx, Call call, int run) {
        List<Object> got = new ArrayList<>();
        for (Object words : call.operands) {
            Call step = new Call(words);
            if (step.name.equals("raise")) {
                throw new IllegalStateException();
            } else if (step.name.equals("meanwhile")) {
                Adapter other = new Adapter(question);
                other.all(run == 1 ? step.operands : null);
                other.client.close();
            } else if (step.name.equals("bypass")) {
                got.addAll(all(step.operands));
            } else if (List.of("count", "sum", "last").contains(step.name)) {
                got.add(ask(tx, step));
            } else if (step.name.equals("get")) {
                got.addAll(tx.getMany(List.of(nameIn(words))));
            } else if (step.name.equals("append")) {
                String old = tx.get(tableOf(step), step.text(0)).map(Item::text).orElse("");
                tx.put(tableOf(step), step.text(0), old + step.text(1));
            } else {
                write(tx, step);
            }
        }
        return got;
    }

    private List<String> watch(Table table, Call call) {
        Map<String, Object> options = new HashMap<>(call.options);
        String prefix = (String) options.remove("prefix");
        Watch watch = table.watch(prefix == null ? "" : prefix, toOptions(options));
        all(call.options.get("do"));
        List<String> changes = new ArrayList<>();
        while (changes.size() < call.number(0)) {
            Change change = watch.next();
            changes.add(change.kind() + " " + change.key());
        }
        return changes;
    }

    private List<Object> lock(Table table, Call call) {
        try (Lock lock = table.lock(call.text(0), call.more())) {
            if (call.options.containsKey("until_lost")) {
                lock.lost().join();
            }
            boolean wantsFence = call.options.containsKey("fence");
            return wantsFence ? List.of(lock.fence()) : all(call.options.get("do"));
        }
    }

    private List<Object> together(List<Object> calls) {
        List<CompletableFuture<Object>> results = new ArrayList<>();
        calls.forEach(words -> results.add(client.async(() -> attempt(words))));
        return results.stream().map(CompletableFuture::join).toList();
    }

    private long many(int count, Object words) {
        List<Object> results = together(Collections.nCopies(count, words));
        return count - results.stream().filter(KvsException.class ::isInstance).count();
    }

    private Object interrupted(Object words) {
        soon(Thread.currentThread()::interrupt);
        Object result = attempt(words);
        return Thread.interrupted() ? result : "the thread is no longer interrupted";
    }

    private static void soon(Runnable action) {
        CompletableFuture.delayedExecutor(SOON_MS, TimeUnit.MILLISECONDS).execute(action);
    }

    /** Returns the result of a call, or its exception. */
    private Object attempt(Object words) {
        try {
            return run(new Call(words));
        } catch (KvsException e) {
            return e;
        }
    }

    private List<Object> all(Object calls) {
        return list(calls).stream().map(this::attempt).toList();
    }

    public static void main(String[] args) throws IOException {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        Adapter adapter = null;
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            Map<String, Object> question = map(Json.read(line));
            if (question.containsKey("endpoints")) {
                if (adapter != null) {
                    adapter.client.close();
                }
                adapter = new Adapter(question);
            }
            Object results = shown(adapter.all(question.get("calls")));
            System.out.write((Json.write(results) + "\n").getBytes(UTF_8));
            System.out.flush();
        }
    }
}
