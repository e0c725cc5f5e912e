// SPDX-License-Identifier: MIT
import static kvs.client.Option.*;
import static kvs.client.Patch.*;

import java.math.BigDecimal;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.IntFunction;
import kvs.client.*;

/** Tests operators, complete and live queries, and records. KVS_URL is the address of a server. */
public final class TestJavaDocuments {
    private static final Client CLIENT = Client.connect(System.getenv("KVS_URL"));
    private static int tableCount;

    enum State { OPEN, PAID }

    record Line(String sku, double weight) {}

    record Order(State state, BigDecimal price, Instant at, Optional<String> note, List<Line> lines,
            int votes) {}

    static void same(Object expected, Object found) {
        if (!Objects.equals(expected, found)) {
            throw new AssertionError(found + " is not " + expected);
        }
    }

    static void refused(String words, Runnable call) {
        try {
            call.run();
        } catch (KvsException e) {
            same(words, e.getMessage().contains(words) ? words : e.getMessage());
            return;
        }
        throw new AssertionError("no error with " + words);
    }

    private static Table newTable(int partitions, int count, IntFunction<Object> valueOf) {
        String name = "documents-" + tableCount++;
        CLIENT.createTable(name, Map.of("partitions", partitions));
        Table table = CLIENT.table(name);
        Batch batch = table.batch();
        for (int n = 0; n < count; n++) {
            batch.put("k" + (1000 + n), valueOf.apply(n));
        }
        batch.run();
        return table;
    }

    private static List<Object> numbers(List<Item> items) {
        return items.stream().map(item -> item.map().get("n")).toList();
    }

    private static void queriesOfFunctions() {
        Table table = newTable(4, 9, n -> Map.of("n", n, "odd", n % 2 == 1));
        var groups = table.groups(groupBy("$.odd"), statsOf("$.n"));
        CLIENT.transaction(tx -> {
            same(List.of(8L, 6L),
                    numbers(tx.list(table, "k", descending(), where("@.odd == false"), limit(2))));
            same(groups, tx.groups(table, groupBy("$.odd"), statsOf("$.n")));
            refused("bypass", () -> table.batch().put("a", 1).run());
            same(9L, CompletableFuture.supplyAsync(() -> table.count()).join());
            return null;
        });
        CompletableFuture<Void> end = new CompletableFuture<>();
        CompletableFuture<Long> late = CLIENT.transaction(tx -> {
            CompletableFuture<Long> own = CLIENT.async(() -> {
                refused("bypass", () -> table.put("a", 1));
                return tx.count(table);
            });
            same(9L, own.join());
            return CLIENT.async(() -> {
                end.join();
                return table.count();
            });
        });
        end.complete(null);
        same(9L, late.join());
    }

    private static void rules() {
        Map<String, Object> settings = Map.of("indexes", Map.of("n", "$.n:number"), "unique",
                Map.of("n", "table"), "check", "@.n > 0", "keep_previous", true);
        same(CLIENT.createTable("rules", settings).get("id"),
                CLIENT.createTable("rules", settings).get("id"));
        Table table = CLIENT.table("rules");
        table.put("a", Map.of("n", 1));
        refused("unique", () -> table.put("b", Map.of("n", 1)));
        refused("check", () -> table.put("b", Map.of("n", 0)));
        refused("table rules", () -> CLIENT.changeTable("rules", Map.of("check", "@.n > 1")));
        same("@.n < 2", CLIENT.changeTable("rules", Map.of("check", "@.n < 2")).get("check"));
        Watch watch = table.watch("");
        table.delete("a");
        same(Map.of("n", 1L), watch.next().previous().value());
    }

    private static void liveWithLimit() {
        Table table = newTable(4, 4, n -> Map.of("n", n));
        Live live = table.live(descending(), limit(2));
        same(List.of(3L, 2L), numbers(live.next().items()));
        table.delete("k1003");
        same(List.of(2L, 1L), numbers(live.next().items()));
    }

    private static void operators() {
        Table table = newTable(4, 0, null);
        var patch = Map.of("title", "a", "a/b", Map.of("~", increment(0.1)), "tags",
                union("x", "y"), "log", append(1), "since", ifMissing(NOW), "low", minimum(3),
                "high", maximum("b"), "one", exactly(Map.of()));
        same(Optional.empty(), table.patch("p", patch));
        same(null, table.patch("p", patch, upsert()).orElseThrow().value());
        table.batch().patch("p", patch).patch("q", patch, upsert()).run();
        CLIENT.operations().patch(table, "p", Map.of("tags", without("x"))).commit();
        Map<String, Object> value = table.get("p").orElseThrow().map();
        Instant.parse((String) value.remove("since"));
        same(Map.of("title", "a", "a/b", Map.of("~", 0.2), "tags", List.of("y"), "log",
                     List.of(1L, 1L), "low", 3L, "high", "b", "one", Map.of()),
                value);
        table.put("r", 1, upsert(), where("!@.n"));
        same(3L, table.count());
        refused("as data", () -> table.put("p", Map.of("a", NOW)));
        refused("as data", () -> table.patch("p", Map.of("a", union(NOW))));
        String title = "a.b\\[c]-^$ {1}(|)*+?\n";
        table.put("odd", Map.of("title", title));
        same(1L, table.count(where("match(@.title, {})", escape(title))));
        same(0L, table.count(where("match(@.title, {})", escape(".*"))));
    }

    private static void pagesAndStatistics() {
        Table table = newTable(4, 3300,
                n -> Map.of("state", "s" + n % 1100, "n", n, "price", new BigDecimal("0.10")));
        table.addIndex("inbox", "$.state,$.n:string,number");
        Page first = table.page("inbox", anyOf("s1", "s2"), limit(4));
        Page second = table.page("inbox", anyOf("s1", "s2"), limit(4), cursor(first.next()));
        Page back = table.page("inbox", anyOf("s1", "s2"), limit(4), before(second.previous()));
        same(List.of(1L, 2L, 1101L, 1102L), numbers(back.items()));
        same(null, first.previous());
        same(List.of(2201L, 2202L),
                numbers(table.page("inbox", anyOf("s1", "s2"), cursor(back.next())).items()));
        refused("anyOf", () -> table.page("inbox", anyOf()));
        Map<Object, Stats> groups = table.groups(groupBy("$.state"), statsOf("$.price"));
        same(1100, groups.size()); // a page ends at 1,000
        same(new BigDecimal("0.30"), groups.get("s7").sum());
        Stats stats = table.stats("inbox", eq("s7"), statsOf("$.n"));
        same("3 7 2207 1107",
                stats.count() + " " + stats.min() + " " + stats.max() + " " + stats.average());
        same(null, table.stats(prefix("x"), statsOf("$.n")).average());
    }

    private static void liveQueries() {
        Table table = newTable(4, 200, n -> Map.of("n", n, "text", "x".repeat(5000)));
        same(200, table.live().next().items().size());
        Table mine = table.within("ann");
        Watch watch = mine.watch("");
        Live live = mine.live(where("@.n > 0"), descending());
        same(List.of(), live.next().items());
        List<String> seen = new ArrayList<>();
        for (String write : List.of("a1", "b2", "a3", "b0")) {
            table.put("other", Map.of("n", 1));
            mine.put("unmatched", Map.of("n", 0));
            mine.put(write.substring(0, 1), Map.of("n", write.charAt(1) - '0'));
            Snapshot now = live.next();
            same(1, now.changes().size());
            seen.add(now.changes().get(0).kind() + numbers(now.items()));
        }
        same(List.of("enter[1]", "enter[2, 1]", "change[2, 3]", "leave[3]"), seen);
        same("unmatched", watch.next().key());
    }

    private static void aWatchFollowsMorePartitionsThanARequest() {
        Table table = newTable(260, 300, n -> n);
        Watch later = table.watch("");
        Watch copy = table.watch("", after("start"));
        Set<String> keys = new HashSet<>();
        for (Change change = copy.next(); change.kind().equals("copy"); change = copy.next()) {
            keys.add(change.key());
        }
        same(300, keys.size());
        table.delete("k1007");
        same("delete", later.next().kind());
        same("delete", table.watch("", after(copy.cursor())).next().kind());
        CLIENT.deleteTable("documents-" + (tableCount - 1));
    }

    private static void records() {
        Table table = newTable(1, 0, null);
        Instant noon = Instant.parse("2027-01-05T12:00:00.120Z");
        Order order = new Order(State.OPEN, new BigDecimal("1.10"), noon, Optional.empty(),
                List.of(new Line("a", 0.5)), 0);
        table.put("o", order);
        same(order, table.get("o").orElseThrow().as(Order.class));
        same(1L, table.count(where("@.at == {}", Values.sortable(noon))));
        String digits = "0.12345678901234567890123";
        table.patch("o",
                Json.read("{\"extra\":1,\"lines\":[{\"sku\":\"a\",\"weight\":" + digits
                        + ",\"x\":1},{\"sku\":\"b\",\"weight\":1,\"x\":2}]}"));
        table.update("o", item -> {
            Order old = item.orElseThrow().as(Order.class);
            var lines = List.of(old.lines().get(1), old.lines().get(0));
            return Optional.of(new Order(State.PAID, old.price(), old.at(), old.note(), lines, 1));
        });
        same(1L,
                table.count(where(
                        "@.extra == 1 && @.state == 'PAID' && @.lines[0].x == 2 && @.lines[1].weight == "
                        + digits)));
        table.patch("o", Map.of("votes", 1.5));
        refused("'o', Order.votes does not fit",
                () -> table.get("o").orElseThrow().as(Order.class));
    }

    public static void main(String[] args) {
        operators();
        queriesOfFunctions();
        rules();
        liveWithLimit();
        pagesAndStatistics();
        liveQueries();
        aWatchFollowsMorePartitionsThanARequest();
        records();
        CLIENT.close();
    }
}
