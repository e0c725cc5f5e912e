// SPDX-License-Identifier: MIT
import static kvs.client.Option.*;

import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.PropertyNamingStrategies;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.*;
import java.util.*;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.stream.Stream;
import kvs.client.*;

/**
 * Tests that what a program stores is what it reads back. KVS_URL is the address of a server, and
 * KVS_SEED chooses the generated values.
 */
public final class TestJavaValues {
    private static final Client CLIENT = Client.connect(System.getenv("KVS_URL"));
    private static final Table TABLE = CLIENT.table("values");
    private static final Random CHANCE =
            new Random(Long.parseLong(System.getenv().getOrDefault("KVS_SEED", "1")));
    private static final String LONG = "0.12345678901234567890123";
    private static final Option AS_JSON = contentType("application/json");

    enum Role {
        READER,
        WRITER;

        @Override
        public String toString() {
            return name().toLowerCase(Locale.ROOT);
        }
    }

    @JsonTypeInfo(use = JsonTypeInfo.Id.NAME)
    @JsonSubTypes({ @JsonSubTypes.Type(Cash.class)
                    , @JsonSubTypes.Type(Card.class) })
    sealed interface Payment {}

    record Cash(long cents) implements Payment {}

    record Card(long cents, String digits) implements Payment {}

    /** Its parts can have any shape, and `any` says nothing about its type. */
    record Node(BigDecimal exact, BigInteger whole, double real, char grade, Instant at,
            Optional<LocalDate> day, EnumSet<Role> roles, Payment payment, List<Node> parts,
            TreeMap<Integer, Node> byNumber, Map<Role, Set<UUID>> ids, Object any) {
        public boolean isLeaf() {
            return parts.isEmpty();
        }
    }

    record Line(String sku, int count) {}

    record Order(List<Line> lines, double weight, String note) {}

    record Slots(Map<String, Line> slots) {
        public List<String> getTags() {
            return List.of();
        }
    }

    record Sorted(List<Line> lines) {
        Sorted {
            lines = lines.stream().sorted(Comparator.comparing(Line::count)).toList();
        }
    }

    record Tags(String[] tags, byte[] data) {}

    record Loose(Object value) {}

    record Late(Duration delay) {}

    public static class Account { public long balanceCents; }

    public static final class Savings extends Account { public int rate; }

    record Owner(Account account) {}

    private static void same(Object expected, Object found) {
        TestJavaDocuments.same(expected, found);
    }

    private static void refused(String words, Runnable call) {
        TestJavaDocuments.refused(words, call);
    }

    private static Item item() {
        return TABLE.get("k").orElseThrow();
    }

    private static <T> T oneOf(List<T> choices) {
        return choices.get(CHANCE.nextInt(choices.size()));
    }

    private static <T> List<T> some(int bound, Supplier<T> make) {
        return Stream.generate(make).limit(CHANCE.nextInt(bound)).toList();
    }

    private static Node node(int depth, List<Object> anys) {
        BigInteger whole = new BigInteger(CHANCE.nextInt(100), CHANCE);
        TreeMap<Integer, Node> byNumber = new TreeMap<>();
        some(depth + 1, () -> node(depth - 1, anys))
                .forEach(n -> byNumber.put(CHANCE.nextInt(), n));
        return new Node(new BigDecimal(whole.negate(), CHANCE.nextInt(40) - 5), whole,
                oneOf(List.of(CHANCE.nextDouble(), 1e300, 2.0)), (char) CHANCE.nextInt(0xd800),
                Instant.ofEpochSecond(CHANCE.nextInt(1 << 30), CHANCE.nextInt(1_000_000_000)),
                oneOf(List.of(Optional.empty(), Optional.of(LocalDate.EPOCH))),
                oneOf(List.of(EnumSet.noneOf(Role.class), EnumSet.of(Role.WRITER))),
                oneOf(List.of(new Cash(CHANCE.nextLong()), new Card(5, "0042"))),
                some(depth + 1, () -> node(depth - 1, anys)), byNumber,
                Map.of(Role.READER, Set.copyOf(some(4, () -> new UUID(CHANCE.nextLong(), 1)))),
                oneOf(anys));
    }

    private static void aValueReadsBackEqualOrIsRefused() {
        List<Object> plain = List.of("7", 7L, new BigDecimal(LONG), BigInteger.TEN.pow(30),
                List.of(true), Map.of("a", 1L));
        for (int round = 0; round < 60; round++) {
            Node value = node(2, plain);
            Node other = node(2, plain);
            TABLE.put("k", value);
            same(value, item().as(Node.class));
            same(false, item().map().containsKey("leaf"));
            TABLE.patch("k", Map.of("extra", 1));
            TABLE.update("k", old -> Optional.of(other));
            same(other, item().as(Node.class));
            same(1L, item().map().get("extra"));
        }
        for (Object odd : List.of(Role.READER, Instant.EPOCH, new Cash(1), Map.of(7, 1), 'c')) {
            refused("Loose.value", () -> TABLE.put("k", new Loose(odd)));
        }
        refused("Owner.account", () -> TABLE.put("k", new Owner(new Savings())));
        refused("Late.delay", () -> TABLE.put("k", new Late(Duration.ZERO)));
        TABLE.put("k", new Tags(new String[] {"a"}, new byte[] {-1}));
        same("a", item().as(Tags.class).tags()[0]);
    }

    private static void nothingIsConverted() {
        TABLE.put("k", "{\"count\":1.0,\"x\":1}", AS_JSON);
        same(new Line(null, 1), item().as(Line.class));
        for (String members :
                List.of("'count':'1'", "'count':null", "'sku':'a'", "'sku':5,'count':1")) {
            TABLE.put("k", "{" + members.replace('\'', '"') + "}", AS_JSON);
            refused("does not fit", () -> item().as(Line.class));
        }
    }

    private static void aMapperOfTheProgramIsUsedAsItIs() {
        ObjectMapper own = new ObjectMapper();
        own.setPropertyNamingStrategy(PropertyNamingStrategies.SNAKE_CASE);
        own.disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES);
        Table accounts = CLIENT.table("values", Jackson.mapper(own)).within("own");
        accounts.put("k", new Account());
        accounts.patch("k", Map.of("mail", "a"));
        CLIENT.transaction(tx -> tx.update(accounts, "k", old -> old.map(found -> {
            Account account = found.as(Account.class);
            account.balanceCents = 5;
            return account;
        })));
        same("{\"balance_cents\":5,\"mail\":\"a\"}", accounts.get("k").orElseThrow().text());
        Item batched = (Item) ((Optional<?>) accounts.batch().get("k").run().get(0)).orElseThrow();
        for (Item found : List.of(accounts.get("k").orElseThrow(), batched,
                     accounts.page().items().get(0), accounts.live().next().items().get(0),
                     accounts.watch("", after("start")).next().item())) {
            same(5L, found.as(Account.class).balanceCents);
        }
        refused("Jackson.mapper", () -> TABLE.put("k", new Account()));
    }

    private static void change(Consumer<List<Line>> work) {
        CLIENT.transaction(tx -> tx.update(TABLE, "k", found -> {
            Order old = found.orElseThrow().as(Order.class);
            List<Line> lines = new ArrayList<>(old.lines());
            work.accept(lines);
            return Optional.of(new Order(lines, old.weight(), old.note()));
        }));
    }

    private static void otherMembersStayWithTheirElements() {
        String ring = "{\"sku\":\"ring\",\"count\":1.0,\"for\":\"Ann\"}";
        String pen = "{\"sku\":\"pen\",\"count\":2}";
        String mug = "{\"sku\":\"mug\",\"count\":1}";
        Function<String, String> order =
                lines -> "{\"weight\":" + LONG + ",\"lines\":[" + lines + "]}";
        Map<String, Consumer<List<Line>>> results =
                Map.of(pen + "," + ring, Collections::reverse, pen,
                        lines
                        -> lines.remove(0),
                        ring + "," + mug,
                        lines
                        -> lines.set(1, new Line("mug", 1)),
                        mug + "," + ring + "," + pen, lines -> lines.add(0, new Line("mug", 1)));
        results.forEach((expected, work) -> {
            TABLE.put("k", order.apply(ring + "," + pen), AS_JSON);
            change(work);
            same(order.apply(expected), item().text());
        });
        TABLE.put("k", order.apply(ring + "," + ring.replace("Ann", "Bob")), AS_JSON);
        refused("look alike", () -> change(lines -> {
            lines.clear();
            lines.add(new Line("ring", 1));
        }));
        change(Collections::reverse);
        change(lines -> lines.remove(0));
        same(order.apply(ring), item().text());
        TABLE.put("k", order.apply(ring), AS_JSON);
        refused("cannot tell", () -> change(lines -> lines.set(0, new Line("mug", 1))));
        TABLE.update("k", old -> Optional.of(new Line("new", 1))); // the item is of another type
        same(Set.of("weight", "lines", "sku", "count"), item().map().keySet());
    }

    /** Stores JSON with single quotes, updates it, and returns the result in that form. */
    private static <T> String updated(String json, Class<T> type, Function<T, Object> work) {
        TABLE.put("k", json.replace('\'', '"'), AS_JSON);
        TABLE.update("k", old -> old.map(found -> work.apply(found.as(type))));
        return item().text().replace('"', '\'');
    }

    private static void otherMembersFollowTheirRecords() {
        String ann = "{'sku':'a','count':2,'by':'ann'}";
        String bob = "{'sku':'b','count':1,'by':'bob'}";
        String mug = "{'sku':'mug','count':3}";
        Line added = new Line("mug", 3);
        String slots = "{'tags':['x'],'slots':{'1':" + ann + ",'2':" + bob + "}}";
        same("{'tags':['x'],'slots':{'1':" + bob + "}}",
                updated(slots, Slots.class, old -> new Slots(Map.of("1", old.slots().get("2")))));
        Function<Slots, Object> refill =
                old -> new Slots(Map.of("1", added, "3", old.slots().get("1")));
        refused("moved", () -> updated(slots, Slots.class, refill));
        Function<Slots, Object> count = old -> new Slots(Map.of("1", new Line("a", 3)));
        same("{'tags':['x'],'slots':{'1':" + ann.replace('2', '3') + "}}",
                updated(slots, Slots.class, count));

        String both = "[" + ann + "," + bob + "]";
        same("[" + bob + "," + mug + "," + ann + "]",
                updated(both, Line[].class, old -> List.of(old[1], added, old[0])));
        same("[" + bob + "]", updated(both, List.class, old -> List.of(new Line("b", 1))));
        refused("cannot tell", () -> updated(both, Line[].class, old -> List.of(old[0], added)));
        same("{'lines':[" + ann + "]}",
                updated("{'lines':" + both + "}", Sorted.class,
                        old -> new Sorted(old.lines().subList(1, 2))));
    }

    private static void aTransactionKeepsTheExpiryAndTheIndexEntries() {
        Function<Optional<Item>, Optional<Long>> more =
                old -> old.map(one -> (Long) one.value() + 1);
        Supplier<Item> find = () -> TABLE.page("tag", eq("red")).items().get(0);
        CLIENT.transaction(tx
                -> tx.put(TABLE, "k", 7, indexes(Map.of("tag", "red")), ttl(Duration.ofHours(1)))
                           .update(TABLE, "k", more));
        Instant expiresAt = Objects.requireNonNull(find.get().expiresAt());
        CLIENT.transaction(tx -> List.of(tx.update(TABLE, "k", more), tx.update(TABLE, "k", more)));
        same(List.of(10L, expiresAt), List.of(find.get().value(), find.get().expiresAt()));
        CLIENT.transaction(tx -> tx.touch(TABLE, "k", ttl(null)).update(TABLE, "k", more));
        same(null, find.get().expiresAt());
    }

    private static void anExistingTableMustHaveTheSettings() {
        Map<String, Object> settings = Map.of("ttl", "1440m", "max_value_bytes", "2MiB",
                "when_full", "refuse", "durability", "always", "compression", "none", "packing",
                "none", "slots", "off", "max_items", 9, "indexes",
                Map.of("a", "$.a", "n", "/n:number", "tag", ""));
        CLIENT.createTable("settings", settings);
        CLIENT.createTable("settings", settings);
        CLIENT.createTable("settings", Map.of("partitions", 1));
        CLIENT.createTable("values", Map.of("ttl", "none"));
        for (Map<String, ?> other : List.of(Map.of("ttl", "30m"), Map.of("when_full", "evict"),
                     Map.of("indexes", Map.of("a", "$.b")))) {
            refused("differs", () -> CLIENT.createTable("settings", other));
            CLIENT.createTable("settings", other, ifAbsent());
        }
    }

    public static void main(String[] args) {
        CLIENT.createTable("values", Map.of("indexes", Map.of("tag", "")));
        aValueReadsBackEqualOrIsRefused();
        nothingIsConverted();
        aMapperOfTheProgramIsUsedAsItIs();
        otherMembersStayWithTheirElements();
        otherMembersFollowTheirRecords();
        aTransactionKeepsTheExpiryAndTheIndexEntries();
        anExistingTableMustHaveTheSettings();
        CLIENT.close();
    }
}
