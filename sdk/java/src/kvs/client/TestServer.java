// SPDX-License-Identifier: MIT
package kvs.client;

import java.io.File;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Stream;

/**
 * A throw-away server for the tests of an application. {@code KvsExtension} starts one for each
 * test of JUnit.
 */
public final class TestServer implements AutoCloseable {
    private static final long START_MS_MAX = 60_000;
    private static final String SETTINGS =
            String.join("\n", "node: {id: test, threads: 1, log: {level: warn}}",
                    "plugins:", "  transport: {rest: {listen: '127.0.0.1:0'}}",
                    "  compression: {lz4: {}, zlib: {}}", "  persistence: {wal: {}}",
                    "  index: {btree: {}, hash: {}}", "  consensus: {raft: {}}",
                    "  service: {metadata: {}, storage: {}}");

    private final Path folder;
    private Process process;
    private String url;
    private Client client;

    private TestServer(Path folder) {
        this.folder = folder;
    }

    /**
     * Starts an empty kvsd on a free port. The program is the one that the variable KVSD names, or
     * else kvsd in the PATH.
     *
     * @return the server, once it is ready
     */
    public static TestServer start() {
        TestServer server = null;
        try {
            server = new TestServer(Files.createTempDirectory("kvs-"));
            server.launch(System.getenv().getOrDefault("KVSD", "kvsd"));
            return server;
        } catch (IOException e) {
            throw new UncheckedIOException(
                    "cannot start kvsd: install kvs-server, or set the variable KVSD to its path",
                    e);
        } finally {
            if (server != null && server.client == null) {
                server.close();
            }
        }
    }

    /**
     * Returns the address of the server.
     *
     * @return a URL for {@link Client#connect}
     */
    public String url() {
        return url;
    }

    /**
     * Returns a client of the server.
     *
     * @return always the same one
     */
    public Client client() {
        return client;
    }

    /** Closes the client, stops the server and removes its data. */
    @Override
    public void close() {
        if (client != null) {
            client.close();
        }
        if (process != null) {
            process.destroyForcibly().onExit().join();
        }
        if (!Files.exists(folder)) {
            return;
        }
        try (Stream<Path> paths = Files.walk(folder)) {
            paths.sorted(Comparator.reverseOrder()).map(Path::toFile).forEach(File::delete);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    private void launch(String program) throws IOException {
        Path settings = Files.writeString(folder.resolve("kvsd.yaml"), SETTINGS);
        Path log = folder.resolve("log");
        String data = "node.data_dir=" + folder.resolve("data");
        ProcessBuilder command = new ProcessBuilder(program, "-c", "" + settings, "--set", data);
        process = command.redirectErrorStream(true).redirectOutput(log.toFile()).start();
        long deadline = Clock.now() + START_MS_MAX;
        while (!isReady()) {
            if (!process.isAlive() || Clock.now() > deadline) {
                throw new IllegalStateException(
                        "kvsd did not become ready. Its log:\n" + Files.readString(log));
            }
            LockSupport.parkNanos(Duration.ofMillis(10).toNanos());
        }
        client = Client.connect(url);
    }

    private boolean isReady() throws IOException {
        Path file = folder.resolve("data/endpoints.json");
        if (!Files.exists(file)) {
            return false;
        }
        Object endpoints = Json.object(Json.read(Files.readString(file))).get("endpoints");
        url = (String) ((List<?>) Json.object(endpoints).get("rest")).get(0);
        try (Client probe = Client.connect(url, Option.timeout(Duration.ofSeconds(1)))) {
            probe.request("GET", "/readyz", null);
            return true;
        } catch (KvsException stillStarting) {
            return false;
        }
    }
}
