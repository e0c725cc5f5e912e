// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;
import java.util.function.Supplier;
import kvs.client.KvsException.Outcome;
import kvs.client.KvsException.Reason;
import kvs.client.Operation.Kind;
import kvs.client.Options.Name;

/**
 * What the function of {@link Client#transaction} reads and writes with, during one run. Writes are
 * sent when the function has returned, so they have no results. Threads may share it, but their
 * calls must end before the function does.
 */
public final class Transaction extends Writes<Transaction> {
    private static final int CHECKED_ITEMS_MAX = 2; // up to so many, a read checks all known ones
    private static final long HELD_PAUSE_MS = 20; // in case a server refuses to let a function wait
    // If reading ahead gets one of these, the function may no longer need the cause.
    private static final Set<Integer> OBSOLETE_STATUSES = Set.of(400, 404, 409, 413);

    // See "Transactions" in sdk/client/protocol.md. The keys of the maps come from Step.name.
    private final Session session;
    private final long timeout;
    // A get for each item that this run or an earlier one has used, and each such query.
    private final Map<Object, Step> named = new LinkedHashMap<>();
    // These items are of one moment. The function has seen those in `used`.
    // Each value is an Optional<Item>, or the Question.Result of a query.
    private final Map<Object, Object> known = new LinkedHashMap<>();
    private final Set<Object> used = new LinkedHashSet<>();
    private final List<Step> writes = new ArrayList<>();
    private final Map<Object, Step> lastChanges = new HashMap<>();
    private final Map<Object, Step> lastTouches = new HashMap<>(); // those after the last change
    private Map<String, Object> logs = Map.of(); // how far they were committed at that moment
    private final String reservation = UUID.randomUUID().toString();
    private final Map<Object, Step> reserved = new LinkedHashMap<>();
    private final AtomicInteger runningCount = new AtomicInteger(); // calls of the function
    private boolean mayReserve; // the client has the right to, as far as it knows
    private boolean hasConflict;
    volatile boolean isOver;

    private Transaction(Session session, long timeout, boolean mayReserve) {
        this.session = session;
        this.timeout = timeout;
        this.mayReserve = mayReserve;
    }

    /**
     * Reads an item. All gets of a run show the same moment, and the function's own puts and
     * deletes. An item that it has put has no version yet, and one that it has patched or added to
     * is refused.
     *
     * @param table of the item
     * @param key of the item
     * @param more partitionKey
     * @return the item, if it exists
     */
    public Optional<Item> get(Table table, String key, Option... more) {
        Options options = Options.parse("get", more, Name.PARTITION_KEY);
        Step get = new Step(table, new Operation(Kind.GET, key, options));
        return call(() -> getAll(List.of(get)).get(0));
    }

    /**
     * Reads several items in one request.
     *
     * @param items from {@link Table#item}
     * @return what {@link #get} returns for each
     */
    public List<Optional<Item>> getMany(List<ItemName> items) {
        return call(() -> getAll(Step.getsOf(items)));
    }

    /**
     * Gets an item, and puts what {@code change} makes of it. Unlike {@link #put}, it keeps all
     * that
     * {@link Table#update} keeps, such as members that a record does not declare.
     *
     * @param <T> the type of the new value
     * @param table of the item
     * @param key of the item
     * @param change returns the new value, or nothing to write nothing
     * @param more ttl, partitionKey, indexes, contentType, asPut
     * @return what {@code change} has returned
     */
    public <T> Optional<T> update(
            Table table, String key, Function<Optional<Item>, Optional<T>> change, Option... more) {
        Options options = Update.parse(table, more);
        Options place = new Options();
        place.partitionKey = options.partitionKey;
        Step get = new Step(table, new Operation(Kind.GET, key, place));
        return call(() -> {
            Optional<Item> old = getAll(List.of(get)).get(0).map(Readings::watch);
            Optional<T> value = change.apply(old);
            value.ifPresent(changed -> replace(get, old.orElse(null), changed, options));
            return value;
        });
    }

    /**
     * Returns the items of {@link Table#list}, as {@link #query} does.
     *
     * @param table of the items
     * @param prefix of the keys; "" for all
     * @param more start, end, descending, where, select, partitionKey, withoutValues, limit
     * @return all items, or the first ones
     */
    public List<Item> list(Table table, String prefix, Option... more) {
        Options options = Options.parse("list", more, Name.START, Name.END, Name.ORDER, Name.WHERE,
                Name.SELECT, Name.PARTITION_KEY, Name.VALUES, Name.PAGE_LIMIT);
        options.prefix = prefix.isEmpty() ? null : prefix;
        return items(table, null, options);
    }

    /**
     * Returns the items of {@link Table#query}. They are of the same moment as the gets, and the
     * function commits only if the result is still the same. It is refused after the function's own
     * write to that table, and fails with TOO_LARGE beyond 1,000 items or 10,000 examined entries.
     *
     * @param table of the items
     * @param index its name
     * @param more eq, anyOf, prefix, and those of {@link #list}
     * @return all items, or the first ones
     */
    public List<Item> query(Table table, String index, Option... more) {
        Options options = Table.rangeOptions(
                "query", more, Name.ORDER, Name.SELECT, Name.VALUES, Name.PAGE_LIMIT);
        return items(table, Objects.requireNonNullElse(index, ""), options);
    }

    /**
     * Counts the items of a {@link #list}. The function commits only if their number is still the
     * same.
     *
     * @param table of the items
     * @param more those of {@link Table#count(Option...)}
     * @return their number
     */
    public long count(Table table, Option... more) {
        return (Long) summary(table, null, Table.rangeOptions("count", more)).get("count");
    }

    /**
     * Counts the items of a {@link #query}.
     *
     * @param table of the items
     * @param index its name
     * @param more those of {@link Table#count(String, Option...)}
     * @return their number
     */
    public long count(Table table, String index, Option... more) {
        return (Long) summary(
                table, Objects.requireNonNullElse(index, ""), Table.rangeOptions("count", more))
                .get("count");
    }

    /**
     * Describes one member of the items of a {@link #list}. The function commits only if the result
     * is still the same.
     *
     * @param table of the items
     * @param more those of {@link Table#stats(Option...)}
     * @return their count, and its sum, min, max and average
     */
    public Stats stats(Table table, Option... more) {
        return Table.stats(groupsIn(summary(table, null, Table.statsOptions(more))));
    }

    /**
     * Describes one member of the items of a {@link #query}.
     *
     * @param table of the items
     * @param index its name
     * @param more those of {@link Table#stats(String, Option...)}
     * @return their count, and its sum, min, max and average
     */
    public Stats stats(Table table, String index, Option... more) {
        return Table.stats(groupsIn(
                summary(table, Objects.requireNonNullElse(index, ""), Table.statsOptions(more))));
    }

    /**
     * Divides the items of a {@link #list} into groups, and describes each. The function commits
     * only if the result is still the same.
     *
     * @param table of the items
     * @param more those of {@link Table#groups(Option...)}
     * @return the Stats by the value of the path; with several paths, by a List of values
     */
    public Map<Object, Stats> groups(Table table, Option... more) {
        return groupsIn(summary(table, null, Table.groupOptions(more)));
    }

    /**
     * Divides the items of a {@link #query} into groups, and describes each.
     *
     * @param table of the items
     * @param index its name
     * @param more those of {@link Table#groups(String, Option...)}
     * @return the Stats by the value of the path; with several paths, by a List of values
     */
    public Map<Object, Stats> groups(Table table, String index, Option... more) {
        return groupsIn(
                summary(table, Objects.requireNonNullElse(index, ""), Table.groupOptions(more)));
    }

    private List<Item> items(Table table, String index, Options options) {
        Step query = new Step(table, new Range(table, index, options).itemsQuestion());
        return Pages.listOf("items", row -> Item.of(row, table.mapper))
                .apply(call(() -> ask(query)));
    }

    private Map<String, Object> summary(Table table, String index, Options options) {
        Step query = new Step(table, new Range(table, index, options).countQuestion());
        return call(() -> ask(query));
    }

    private static Map<Object, Stats> groupsIn(Map<String, Object> page) {
        return Range.addUp(Json.list(page.get("groups")).iterator());
    }

    private Map<String, Object> ask(Step query) {
        String table = query.table().name;
        if (writes.stream().anyMatch(
                    w -> w.table().name.equals(table) && !w.operation().onlyReads())) {
            throw KvsException.invalid(
                    "transaction: a query would not see the function's own writes to " + table
                    + ". Query the table before you write to it");
        }
        note(query);
        fetch(known.containsKey(query.name()) ? List.of() : List.of(query.name()));
        used.add(query.name());
        return ((Question.Result) known.get(query.name())).page();
    }

    private void replace(Step get, Item old, Object value, Options options) {
        boolean hasOwnTtl = options.ttl != null;
        Operation put = Update.replacing(get.table(), old, get.operation().key, value, options);
        for (Map<Object, Step> lasts : List.of(lastChanges, lastTouches)) {
            if (old != null && lasts.containsKey(get.name())) {
                Update.follow(put, lasts.get(get.name()).operation(), hasOwnTtl);
            }
        }
        write(new Step(get.table(), put));
    }

    @Override
    Transaction append(Step step) {
        return call(() -> write(step));
    }

    private <T> T call(Supplier<T> work) {
        runningCount.incrementAndGet();
        try {
            synchronized (known) {
                return work.get();
            }
        } finally {
            runningCount.decrementAndGet();
        }
    }

    private Transaction write(Step step) {
        note(step);
        writes.add(step);
        if (step.operation().kind == Kind.TOUCH) {
            lastTouches.put(step.name(), step);
        } else if (step.operation().kind != Kind.CHECK) {
            lastChanges.put(step.name(), step);
            lastTouches.remove(step.name());
        }
        return this;
    }

    static <T> T run(Session session, long timeout, Function<Transaction, T> function) {
        session.refuseBypass();
        List<Step> earlier = List.of();
        boolean mayReserve = true;
        long giveUpAt = Long.MAX_VALUE;
        while (Clock.now() < giveUpAt) {
            Transaction run = new Transaction(session, timeout, mayReserve);
            try {
                run.readAhead(earlier);
                T result = run.execute(function);
                if (!run.hasConflict) {
                    return result;
                }
            } catch (RuntimeException e) {
                if (!run.hasConflict) {
                    throw e;
                }
            } finally {
                run.release();
            }
            synchronized (run.known) { // a thread of the function may still be reading
                earlier = List.copyOf(run.named.values());
            }
            mayReserve = run.mayReserve;
            giveUpAt = Math.min(giveUpAt, Session.deadline(timeout));
        }
        throw conflict(
                "others kept changing or holding its items until the timeout. A function is protected "
                + "from them for 2 s, if it uses the same items in each run");
    }

    private <T> T execute(Function<Transaction, T> function) {
        T result;
        session.running.set(this);
        try {
            result = function.apply(this);
        } finally {
            session.running.remove();
            isOver = true;
        }
        if (runningCount.get() > 0) {
            throw KvsException.invalid("transaction: the function has ended while one of its calls "
                    + "was still running, so nothing was written. It must wait for its threads");
        }
        // The function may have caught a conflict. Without writes, its reads are enough.
        if (!hasConflict && !writes.isEmpty()) {
            commit();
        }
        return result;
    }

    private void note(Step step) {
        if (isOver) {
            throw KvsException.invalid("the function of this transaction has ended");
        }
        named.computeIfAbsent(step.name(), name -> step.withKind(Kind.GET));
    }

    /** Reads and reserves the items of earlier runs. */
    private void readAhead(List<Step> gets) {
        Commit read = request(timeout, gets);
        if (mayReserve) {
            read.reserves = true;
            read.reservation = reservation;
            // Already now: a request that is given up must leave the queue, too.
            gets.forEach(get -> reserved.put(get.name(), get));
        }
        List<Object> results;
        try {
            results = read.send();
        } catch (KvsException e) {
            if (e.status != 403 && !OBSOLETE_STATUSES.contains(e.status)
                    && !"held".equals(e.code)) {
                throw e;
            }
            reserved.clear();
            doWithoutReservation(gets, e);
            return;
        }
        for (int i = 0; i < gets.size(); i++) {
            note(gets.get(i));
            if (!(results.get(i) instanceof KvsException)) {
                known.put(gets.get(i).name(), results.get(i));
            }
        }
    }

    private void doWithoutReservation(List<Step> gets, KvsException refusal) {
        if (OBSOLETE_STATUSES.contains(refusal.status)) {
            return;
        }
        if (!mayReserve) {
            throw refusal;
        }
        if (refusal.status == 403) {
            mayReserve = false;
            readAhead(gets);
            return;
        }
        gets.forEach(this::note);
        hasConflict = true;
        session.pool.sleep(HELD_PAUSE_MS);
        throw refusal;
    }

    private List<Optional<Item>> getAll(List<Step> gets) {
        gets.forEach(this::note);
        List<Object> names = gets.stream().map(Step::name).toList();
        List<Object> others = names.stream().filter(n -> !lastChanges.containsKey(n)).toList();
        fetch(others.stream().filter(name -> !known.containsKey(name)).distinct().toList());
        used.addAll(others);
        return gets.stream()
                .map(get -> itemOf(get.name()).map(item -> item.withMapper(get.table().mapper)))
                .toList();
    }

    private void fetch(List<Object> names) {
        if (names.isEmpty()) {
            return;
        }
        List<Step> gets = names.stream().map(named::get).toList();
        List<Object> items = readUnchanged(gets).orElseGet(() -> readChecking(gets));
        for (int i = 0; i < names.size(); i++) {
            known.put(names.get(i), items.get(i));
        }
    }

    /** Returns the items if all of them were the same at the moment of this run. */
    private Optional<List<Object>> readUnchanged(List<Step> gets) {
        if (logs.isEmpty() || gets.get(0).isQuery()) {
            return Optional.empty();
        }
        Commit read = request(timeout, gets);
        read.positions = "items";
        List<Object> items = read.read();
        return read.rows.stream().allMatch(this::isUnchanged) ? Optional.of(items)
                                                              : Optional.empty();
    }

    private boolean isUnchanged(Map<String, Object> row) {
        return row.get("log") instanceof String log && row.get("since") instanceof Long since
                && logs.get(log) instanceof Long end && since <= end;
    }

    /** Moves the moment of this run to the present, unless there is a conflict. */
    private List<Object> readChecking(List<Step> gets) {
        List<Step> steps = checks(known.keySet());
        steps.addAll(gets);
        Commit read = request(timeout, steps);
        // A query has no position in a log, so each later read must check it.
        boolean hasQuery = steps.stream().anyMatch(Step::isQuery);
        read.positions = known.size() > CHECKED_ITEMS_MAX && !hasQuery ? "logs" : null;
        try {
            List<Object> results = read.read();
            logs = Json.object(read.rows.get(0).getOrDefault("logs", Map.of()));
            return results.subList(known.size(), results.size());
        } catch (KvsException e) {
            if (e.reason != Reason.CONDITION_FAILED) {
                throw e;
            }
            hasConflict = true;
            throw conflict("an item has changed, so the function runs again");
        }
    }

    private Optional<Item> itemOf(Object name) {
        Step write = lastChanges.get(name);
        if (write == null) {
            return Commit.itemIn(known.get(name));
        }
        Operation put = write.operation();
        if (put.kind == Kind.DELETE) {
            return Optional.empty();
        }
        if (put.kind != Kind.PUT) {
            throw KvsException.invalid("transaction: the result of the " + write + " is known only "
                    + "after the commit. Get the item first, and put its new value");
        }
        return Optional.of(new Item(put.key, Values.keyOf(put.routingKey()), put.value.data(),
                put.value.contentType(), "", null, Map.of()));
    }

    /** Commits, or sets hasConflict, or throws the error that ends the call. */
    private void commit() {
        List<Step> steps = checks(used);
        steps.addAll(writes);
        Commit commit = request(timeout, steps);
        commit.isFinal = true;
        if (used.isEmpty()) { // under a reservation, a collision would fail the function's own
                              // check
            release();
        } else {
            commit.reservation = reservation;
        }
        try {
            commit.send();
        } catch (KvsException e) {
            if (e.outcome != Outcome.APPLIED) {
                judge(e);
                return;
            }
        }
        steps.forEach(step -> reserved.remove(step.name()));
    }

    /** Throws the error of a commit, unless it may be due to an outdated read. */
    private void judge(KvsException error) {
        if (error.operation == null || error.outcome == Outcome.UNKNOWN) {
            throw error.ofFunction(null);
        }
        if (error.operation < used.size()) {
            if (error.status != 412) {
                throw error.ofFunction(null);
            }
        } else if (readsHold()) { // of several failures, a server reports any one
            throw error.ofFunction(error.operation - used.size());
        }
        hasConflict = true;
    }

    private boolean readsHold() {
        try {
            request(timeout, checks(used)).send();
            return true;
        } catch (KvsException e) {
            if (e.reason != Reason.CONDITION_FAILED) {
                throw e;
            }
            return false;
        }
    }

    /** Ends what is left of the reservation, even if the thread was interrupted. */
    private void release() {
        List<Step> checks = new ArrayList<>();
        reserved.values().forEach(get -> checks.add(get.withKind(Kind.CHECK, Option.ifPresent())));
        reserved.clear();
        Commit release = request(Math.min(timeout, Commit.RESERVE_MS), checks);
        release.reservation = reservation;
        boolean wasInterrupted = Thread.interrupted();
        try {
            release.send();
        } catch (KvsException e) {
            // A failed check releases them, too. After another error, they are released in 2 s.
        } finally {
            if (wasInterrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    private List<Step> checks(Collection<Object> names) {
        List<Step> checks = new ArrayList<>();
        for (Object name : names) {
            Optional<String> version = known.get(name) instanceof Question.Result result
                    ? Optional.of(result.version())
                    : Commit.itemIn(known.get(name)).map(Item::version);
            Option condition = version.map(Option::ifVersion).orElse(Option.ifAbsent());
            checks.add(named.get(name).withKind(Kind.CHECK, condition));
        }
        return checks;
    }

    private Commit request(long requestTimeout, List<Step> steps) {
        Commit request = new Commit(session, requestTimeout, steps);
        request.isOfFunction = true;
        return request;
    }

    private static KvsException conflict(String detail) {
        String message = "transaction: " + detail;
        return new KvsException(Reason.CONFLICT, message, "conflict", Outcome.NOT_APPLIED);
    }
}
