// SPDX-License-Identifier: MIT
import static kvs.client.Option.contentType;
import static kvs.client.Option.eq;
import static kvs.client.Option.idempotencyKey;
import static kvs.client.Option.partitionKey;
import static kvs.client.Option.start;
import static kvs.client.Option.timeout;
import static kvs.client.Option.ttl;
import static kvs.client.Option.where;
import static kvs.client.Option.withoutValues;

import java.io.IOException;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.DayOfWeek;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.ZoneOffset;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Random;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import kvs.client.Batch;
import kvs.client.Change;
import kvs.client.Client;
import kvs.client.Item;
import kvs.client.Json;
import kvs.client.KvsException;
import kvs.client.KvsException.Reason;
import kvs.client.Lock;
import kvs.client.Patch;
import kvs.client.Table;
import kvs.client.Values;
import kvs.client.Watch;

/** Tests of what only the Java client has. KVS_URL is the address of a real server. */
final class TestJava {
    private TestJava() {}

    private static void check(Object got, Object want) {
        if (!Objects.deepEquals(got, want)) {
            throw new AssertionError("got " + got + ", not " + want);
        }
    }

    /** `kind` is a class or a reason. */
    private static void checkThrows(Object kind, Runnable call) {
        try {
            call.run();
        } catch (RuntimeException e) {
            if (kind instanceof Class<?> c
                            ? c.isInstance(e)
                            : e instanceof KvsException ours && ours.reason == kind) {
                return;
            }
            throw e;
        }
        throw new AssertionError("no " + kind);
    }

    private static void valuesKeepTheirType(Table table) {
        List<Object> values = Arrays.asList("", "é", new byte[0], new byte[] {-1, 0}, null, true,
                5L, -0.1, BigInteger.TWO.pow(70), new BigDecimal("0.12345678901234567890123"),
                List.of(), Map.of("é", List.of(1L)));
        for (Object value : values) {
            table.put("v", value);
            check(table.get("v").orElseThrow().value(), value);
            check(table.list("v").iterator().next().value(), value);
        }
    }

    private static void jsonIsStrict() {
        check(Json.write(Json.read(" {\"a\\u00e9\\n\" : [1, 2.50, 1e3, \"\\\"\"]} ")),
                "{\"aé\\u000a\":[1,2.5,1000.0,\"\\\"\"]}");
        for (String wrong : List.of("", "{", "[1,]", "01", "1 2", "\"\n\"", "nul", "\"\\u+123\"",
                     "{\"a\" 1}", "[".repeat(100_000))) {
            checkThrows(IllegalArgumentException.class, () -> Json.read(wrong));
        }
    }

    private static void keysThatAreNotText(Table table) {
        byte[] bytes = {-1, '/', 0, 'a', (byte) 0xC3, (byte) 0xA9, (byte) 0xC3};
        String key = Values.keyOf(bytes);
        table.put(key, "bytes");
        check(table.list("").stream().anyMatch(item -> item.key().equals(key)), true);
        check(table.delete(key), true);
        table.put("\uD83D\uDCBE", "a pair");
        check(table.get("\uD83D\uDCBE").isPresent(), true);
    }

    private static void wrongArguments(Client client, Table table) {
        List<Runnable> calls = List.of(()
                                               -> table.get(""),
                ()
                        -> table.put("k", Double.NaN),
                ()
                        -> table.put("k", new Object()),
                ()
                        -> table.query("tag", eq(new java.util.Date())),
                ()
                        -> table.query("tag", eq(new String[] {"a"})),
                ()
                        -> table.put("k", 1, ttl(Duration.ZERO)),
                ()
                        -> table.lock("k", ttl(null)),
                ()
                        -> table.get("k", ttl(Duration.ofMinutes(1))),
                ()
                        -> client.table("A"),
                ()
                        -> client.request("GET", "v1", null),
                ()
                        -> Client.connect("http://a/b"),
                ()
                        -> Client.connect("a:65536"),
                ()
                        -> Client.connect("http://a,https://b"),
                () -> Client.connect("a", kvs.client.Option.token("a\nb")));
        calls.forEach(call -> checkThrows(Reason.INVALID_REQUEST, call));
        checkThrows(Reason.INVALID_REQUEST, () -> ttl(Duration.ofSeconds(Long.MAX_VALUE)));
    }

    private static void aValueThatFitsNoIndexIsRefused(Table table) {
        checkThrows(Reason.INVALID_REQUEST, () -> table.put("odd", Map.of("total", "7")));
    }

    private static void aSecondEqIsRefused(Table table) {
        checkThrows(Reason.INVALID_REQUEST, () -> table.query("tag", eq("a"), eq("b")));
    }

    private static void aSecondWhereIsRefused(Table table) {
        String said = "";
        try {
            table.delete("k", where("@.a"), where("@.b"));
        } catch (KvsException e) {
            said = e.getMessage();
        }
        check(said.contains("where is given twice"), true);
    }

    private static void objectsSelectWhatTheyHaveStored(Table table) {
        Random chance = new Random(System.getenv().getOrDefault("KVS_SEED", "1").hashCode());
        long number = chance.nextLong();
        for (Object thing : List.of(DayOfWeek.of(1 + chance.nextInt(7)), new UUID(number, number),
                     LocalDate.ofEpochDay(number % 100_000), chance.nextBoolean(), number,
                     BigInteger.valueOf(number).pow(3), BigDecimal.valueOf(number, 30),
                     chance.nextFloat(), 1.0 / number)) {
            String index = thing instanceof Number ? "total" : "customer";
            table.put("found", Map.of(index, thing));
            check(List.of(thing, table.query(index, eq(thing)).stream().count()),
                    List.of(thing, 1L));
        }
        for (Object thing : List.of(List.of("a"), Optional.of("a"), Path.of("a"), Double.NaN)) {
            checkThrows(Reason.INVALID_REQUEST, () -> table.query("customer", eq(thing)));
            checkThrows(Reason.INVALID_REQUEST, () -> table.query("customer", start(thing)));
        }
        checkThrows(Reason.INVALID_REQUEST,
                () -> table.put("found", "{\"a\":NaN}", contentType("application/json")));
        checkThrows(Reason.INVALID_REQUEST, () -> table.put("found", "\uD83D"));
        checkThrows(Reason.INVALID_REQUEST, () -> table.put("found", Map.of("customer", "\uD83D")));
        table.delete("found");
    }

    private static void manyAtOnce(Client client, Table table) {
        table.delete("n");
        List<CompletableFuture<Long>> sums = new ArrayList<>();
        for (int i = 0; i < 300; i++) {
            sums.add(client.async(() -> table.add("n", 1)));
        }
        sums.forEach(CompletableFuture::join);
        check(table.add("n", 0), 300L);
        List<CompletableFuture<List<Object>>> batches =
                new ArrayList<>(); // more than there are threads
        for (int i = 0; i < 100; i++) {
            batches.add(client.async(
                    () -> table.batch().add("n", 1).put("a", 1).put("b", 2).put("c", 3).run()));
        }
        batches.forEach(CompletableFuture::join);
        check(table.add("n", 0), 400L);
        Batch batch = table.batch();
        for (int i = 0; i < 25_000; i++) {
            batch.put("many" + i, i);
        }
        check(batch.run(idempotencyKey("many")).size(), 25_000);
        check(table.list("many", withoutValues())
                        .stream()
                        .filter(item -> item.data() == null)
                        .count(),
                25_000L);
        check(table.list("many", start("many9")).stream().map(Item::key).findFirst().orElseThrow(),
                "many9");
    }

    private static void concurrentUpdatesAllCount(Client client, Table table) {
        Function<Optional<Item>, Optional<Long>> visit =
                found -> Optional.of(found.map(item -> (long) item.value()).orElse(0L) + 1);
        table.delete("visits", partitionKey("ann"));
        List<CompletableFuture<Optional<Long>>> visits = new ArrayList<>();
        for (int i = 0; i < 16; i++) {
            visits.add(client.async(() -> table.update("visits", visit, partitionKey("ann"))));
        }
        visits.forEach(CompletableFuture::join);
        check(table.update("visits", visit, partitionKey("ann")), Optional.of(17L));
        checkThrows(
                Reason.INVALID_REQUEST, () -> table.update("visits", visit, idempotencyKey("a")));
    }

    private static void anUpdateDoesNotRestoreADeletedItem(Table table) {
        table.put("session", "ann");
        check(table.update("session", found -> {
            table.delete("session");
            return found.map(Item::value);
        }), Optional.empty());
        check(table.get("session"), Optional.empty());
    }

    /** An interrupted thread stops waiting for a server that hangs. */
    private static void anInterruptEndsACall() throws Exception {
        ServerSocket down = new ServerSocket(0, 0, InetAddress.getLoopbackAddress());
        Client client = Client.connect(
                "http://127.0.0.1:" + down.getLocalPort(), timeout(Duration.ofHours(1)));
        CompletableFuture<String> ended = new CompletableFuture<>();
        Thread thread = new Thread(() -> {
            try {
                client.tables();
            } catch (KvsException e) {
                ended.complete(e.reason + " " + Thread.currentThread().isInterrupted());
            }
        });
        thread.start();
        thread.interrupt();
        check(ended.get(), "UNAVAILABLE true");
        down.close();
    }

    /** A thread that is interrupted while it holds a lock still releases it. */
    private static void anInterruptedThreadReleasesItsLock(Table table) {
        try (Lock lock = table.lock("interrupted", ttl(Duration.ofHours(1)))) {
            check(lock.left() > 0, true);
            Thread.currentThread().interrupt();
        }
        check(Thread.interrupted(), true);
        check(table.get("interrupted"), Optional.empty());
    }

    /**
     * Nothing listens on the first address of the name. Docker Compose gives containers such
     * names.
     */
    private static void everyAddressOfANameIsTried() throws IOException {
        Path hosts = Files.createTempFile("hosts", "");
        Files.writeString(hosts, "127.0.0.2 kvs_1\n127.0.0.1 kvs_1");
        System.setProperty("jdk.net.hosts.file", hosts.toString());
        try (Client client =
                        Client.connect(System.getenv("KVS_URL").replace("127.0.0.1", "kvs_1"))) {
            client.tables();
        }
        Files.delete(hosts);
    }

    private static void oddDocuments(Table table) {
        String key = Values.keyOf(new byte[] {-1, 1, 1}) + "d".repeat(32);
        String data = "\200\020"
                + "k".repeat(2048) + "[1]";
        table.put(key, data.getBytes(StandardCharsets.ISO_8859_1), contentType("application/json"));
        check(table.get(key).orElseThrow().value(), List.of(1L));
        checkThrows(Reason.INVALID_REQUEST, () -> table.update(key, item -> Optional.of(2)));
        table.delete(key);
        checkThrows(IllegalArgumentException.class, () -> Json.read("7".repeat(16 << 20)));
    }

    private static void anOperatorIsNeverStored(Table table) {
        var more = Patch.increment("/n", 1);
        table.put("votes", Map.of("n", 41));
        checkThrows(Reason.INVALID_REQUEST, () -> table.put("votes", more));
        checkThrows(Reason.INVALID_REQUEST, () -> table.patch("votes", Map.of("n", more)));
        checkThrows(Reason.INVALID_REQUEST, () -> table.update("votes", old -> Optional.of(more)));
        var step = Map.of("op", "add", "path", "/n", "value", more);
        checkThrows(
                Reason.INVALID_REQUEST, () -> table.batch().patch("votes", List.of(step)).run());
        table.patch("votes", List.of(more, more));
        check(table.get("votes").orElseThrow().value(), Map.of("n", 43L));
    }

    private static void timesSort(Table table) {
        Instant noon = Instant.parse("2027-03-02T12:00:00Z");
        String last = "";
        for (long ns : new long[] {-1, 0, 1, 250_000_000, 1_000_000_000}) {
            String text =
                    Values.sortable(noon.plusNanos(ns).atOffset(ZoneOffset.ofHours((int) ns % 7)));
            check(text.compareTo(last) > 0, true);
            check(Instant.parse(text), noon.plusNanos(ns));
            last = text;
        }
        for (Object time :
                List.of(noon, noon.atOffset(ZoneOffset.UTC), noon.atZone(ZoneOffset.UTC))) {
            checkThrows(Reason.INVALID_REQUEST, () -> table.put("time", Map.of("at", time)));
            checkThrows(Reason.INVALID_REQUEST, () -> table.query("customer", start(time)));
            checkThrows(Reason.INVALID_REQUEST, () -> table.query("customer", eq(time)));
            checkThrows(Reason.INVALID_REQUEST, () -> where("@.at < {}", time));
        }
    }

    private static void aChangeNamesItsTransaction(Client client, Table table) {
        Watch watch = table.watch("group/");
        table.put("group/alone", 1);
        check(watch.next().transaction(), null);

        client.operations().put(table, "group/a", 1).put(table, "group/b", 2).commit();
        Change.Group group = watch.next().transaction();
        check(group.changes(), 2L);
        check(watch.next().transaction(), group);
    }

    private static void aFunctionMustWaitForItsThreads() throws IOException {
        try (ServerSocket silent = new ServerSocket(0, 1, InetAddress.getLoopbackAddress());
                Client client = Client.connect("127.0.0.1:" + silent.getLocalPort())) {
            Table table = client.table("t");
            checkThrows(Reason.INVALID_REQUEST, () -> client.transaction(tx -> {
                client.async(() -> tx.get(table, "stock"));
                try (Socket request = silent.accept()) {
                    return request.getPort();
                } catch (IOException e) {
                    throw new AssertionError(e);
                }
            }));
        }
    }

    public static void main(String[] args) throws Exception {
        everyAddressOfANameIsTried();
        Client client = Client.connect(System.getenv("KVS_URL"), timeout(Duration.ofMinutes(2)));
        client.createTable("java", Map.of("partitions", 4));
        Table table = client.table("java");
        valuesKeepTheirType(table);
        jsonIsStrict();
        oddDocuments(table);
        anOperatorIsNeverStored(table);
        timesSort(client.table("t"));
        keysThatAreNotText(table);
        wrongArguments(client, table);
        aValueThatFitsNoIndexIsRefused(client.table("t"));
        aSecondEqIsRefused(client.table("t"));
        aSecondWhereIsRefused(client.table("t"));
        objectsSelectWhatTheyHaveStored(client.table("t"));
        aChangeNamesItsTransaction(client, table);
        manyAtOnce(client, table);
        concurrentUpdatesAllCount(client, table);
        anUpdateDoesNotRestoreADeletedItem(table);
        anInterruptEndsACall();
        aFunctionMustWaitForItsThreads();
        anInterruptedThreadReleasesItsLock(table);
        client.close();
        checkThrows(Reason.INVALID_REQUEST, client::tables);
    }
}
