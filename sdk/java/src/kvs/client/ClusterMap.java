// SPDX-License-Identifier: MIT
package kvs.client;

import static java.nio.charset.StandardCharsets.US_ASCII;
import static kvs.client.Json.*;

import java.security.SecureRandom;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.regex.*;
import java.util.stream.Stream;

/** The cluster map: which servers there are, and which of them leads each partition. No I/O. */
final class ClusterMap {
    private static final int KEY_TRIES = 256;
    private static final Pattern URL =
            Pattern.compile("https?://(\\[[0-9a-fA-F:.]+]|[\\w.-]+)(?::([1-9]\\d{0,4}))?");

    /** The partitions of a table. Without a seed, only servers know where a key belongs. */
    record Places(Server[] leaders, Long seed) {
        /** Returns the partition of a partition key, or -1 if only servers can tell. */
        int partition(byte[] place) {
            return seed == null || place == null || place.length > Hashing.KEY_MAX
                    ? -1
                    : Hashing.jump(Hashing.hash64(place, seed), leaders.length);
        }

        /** Returns the leader for this partition key, or null if it is unknown. */
        Server leader(byte[] place) {
            int at = partition(place);
            return at < 0 ? null : leaders[at];
        }
    }

    volatile long version; // 0 if there is none yet
    final Map<String, Server> servers = new ConcurrentHashMap<>();
    private volatile Map<Object, Places> tables = new HashMap<>(); // by name, and by id
    private String cluster = "";
    final Map<String, Object> options; // of the client
    private final boolean httpsOnly;
    private final String keyPrefix = Long.toUnsignedString(new SecureRandom().nextLong(), 36);
    private final AtomicLong keyNumber = new AtomicLong();

    ClusterMap(String endpoints, Map<String, Object> options) {
        this.options = options;
        httpsOnly = endpoints.contains("https://");
        for (String endpoint : endpoints.split(",")) {
            KvsException.check(server(endpoint) != null,
                    "endpoint '" + endpoint + "' is not like " + (httpsOnly ? "https" : "http")
                            + "://host:9200");
        }
    }

    /** Returns the partitions of a table. */
    Places places(String table) {
        return tables.getOrDefault(table, new Places(null, null));
    }

    /**
     * Returns an idempotency key that is unique across all clients. It hashes to the partition of
     * the write if possible, because the server then stores it together with the write.
     */
    String newKey(String table, byte[] place) {
        Places places = places(table);
        int at = places.partition(place);
        String key;
        int tries = 0;
        do {
            key = keyPrefix + Long.toHexString(keyNumber.getAndIncrement());
        } while (at >= 0 && places.partition(key.getBytes(US_ASCII)) != at && ++tries < KEY_TRIES);
        return key;
    }

    /**
     * Returns the server with this endpoint, which is added if necessary. "host" means
     * http://host:9200. Returns null if this client cannot use it.
     */
    Server server(Object endpoint) {
        String url = String.valueOf(endpoint).strip().replaceFirst("/+$", "");
        if (!url.contains("://")) {
            url = "http://" + url + (url.matches(".*:\\d+") ? "" : ":9200");
        }
        Matcher parts = URL.matcher(url);
        boolean isUsable = endpoint != null && parts.matches()
                && new Server(parts, options).port < 65536
                && (!httpsOnly || url.startsWith("https"));
        return isUsable ? servers.computeIfAbsent(url, added -> new Server(parts, options)) : null;
    }

    /**
     * Reads the response to GET /v1/metadata. Throws any RuntimeException if it is not a map, and
     * then changes nothing. Ignores older maps of the same cluster.
     */
    synchronized void read(Map<String, Object> root, Server source) {
        long newVersion = (Long) root.get("version");
        String newCluster = (String) root.get("cluster_id");
        if (newCluster.equals(cluster) && newVersion < version) {
            return;
        }
        var members = list(root.get("members"));
        var nodes = list(root.get("nodes"));
        // A single server is used at the address where it responded, whatever address it reports:
        // it may listen on all interfaces or be behind a proxy.
        boolean isAlone = members.size() == 1 && nodes.size() == 1
                && members.get(0).get("id").equals(nodes.get(0).get("id"));
        Map<Object, Server> ids = new HashMap<>();
        Stream.of(members, nodes)
                .flatMap(List::stream)
                .forEach(one
                        -> ids.put(one.get("id"),
                                isAlone ? source
                                        : ((List<?>) one.get("endpoints"))
                                                  .stream()
                                                  .map(this::server)
                                                  .filter(Objects::nonNull)
                                                  .findFirst()
                                                  .orElse(null)));
        Map<Object, Places> newTables = new HashMap<>();
        for (var table : list(root.get("tables"))) {
            Map<String, Object> hash = object(table.get("hash"));
            boolean isKnown = "jump-xxh3-64".equals(hash.get("algorithm"))
                    && Long.valueOf(1).equals(hash.get("version"));
            Places one = new Places(new Server[Math.toIntExact((Long) table.get("partitions"))],
                    isKnown ? Long.parseUnsignedLong((String) hash.get("seed")) : null);
            newTables.put(table.get("id"), one);
            newTables.put(table.get("name"), one);
        }
        for (var one : list(root.get("partitions"))) {
            int at = Math.toIntExact((Long) one.get("partition"));
            newTables.get(one.get("table")).leaders[at] = ids.get(one.get("leader"));
        }
        for (Server server : servers.values()) {
            server.storage = nodes.stream().anyMatch(one -> ids.get(one.get("id")) == server);
            server.metadata |= server == source
                    || members.stream().anyMatch(one -> ids.get(one.get("id")) == server);
        }
        tables = newTables;
        cluster = newCluster;
        version = newVersion;
    }
}
