// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Predicate;
import kvs.client.Zone.Distance;

/** Which servers there are, which of them leads each partition, and which one to ask. No I/O. */
final class ClusterMap {
    /**
     * The partitions of a table, and its default time to live. Without a seed, only servers can
     * hash. {@code roots} is the number of its partitions before the first split.
     */
    record Layout(Server[] leaders, int roots, Long seed, long ttlMs, boolean evicts) {
        static final Layout UNKNOWN = new Layout(null, 0, null, 0, false);

        /** Returns the partition of a key, or -1 if only servers can tell. */
        int partition(byte[] routingKey) {
            int root = root(routingKey);
            if (root < 0 || roots == leaders.length) {
                return root;
            }
            int each = leaders.length / roots;
            return root * each + (int) ((Hashing.hash64(routingKey, seed + 1) >>> 32) * each >> 32);
        }

        /** The same for the partition that it had before the first split. */
        int root(byte[] routingKey) {
            if (seed == null || routingKey == null || routingKey.length > Hashing.KEY_MAX) {
                return -1;
            }
            return Hashing.jump(Hashing.hash64(routingKey, seed), roots);
        }

        /** Returns the leader for a key, or else its partition. */
        Object destination(byte[] routingKey) {
            int partition = partition(routingKey);
            return partition < 0 || leaders[partition] == null ? partition : leaders[partition];
        }

        /** Returns null if the leader is unknown. */
        Server leader(byte[] routingKey) {
            int partition = partition(routingKey);
            return partition < 0 ? null : leaders[partition];
        }
    }

    /** A server to ask. If direct, it must lead the partition, or else refuse. */
    record Route(Server server, boolean isDirect, long mapVersion) {}

    volatile long version; // 0 until there is a map
    volatile long fencings; // how often a map has declared another server as failed
    volatile Server source; // the server that returned the map
    private volatile Map<String, Layout> tables = new HashMap<>();
    private final Map<String, Server> byUrl = new ConcurrentHashMap<>();
    private final List<Server> servers = new CopyOnWriteArrayList<>();
    private Map<Object, Zone> zones = new HashMap<>(); // empty unless there are several
    private volatile boolean hasFarZones;
    private final boolean httpsOnly;
    private String clusterId = "";

    ClusterMap(String endpoints) {
        httpsOnly = endpoints.contains("https://");
        for (String endpoint : endpoints.split(",")) {
            Server server = learn(endpoint);
            if (server == null) {
                String example = httpsOnly ? "https://host:9200" : "http://host:9200";
                throw KvsException.invalid("endpoint '" + endpoint + "' is not like " + example);
            }
            server.isGiven = true;
        }
        if (servers.isEmpty()) {
            throw KvsException.invalid("no endpoint was given");
        }
    }

    /** Returns all servers, beginning with the endpoints in the order that they were given in. */
    List<Server> servers() {
        return servers;
    }

    Layout layout(String table) {
        return tables.getOrDefault(table, Layout.UNKNOWN);
    }

    /** Returns the server at an endpoint, or null if this client cannot use it. */
    Server learn(Object endpoint) {
        Server server = endpoint instanceof String text ? Server.parse(text) : null;
        if (server == null || httpsOnly && !server.usesTls) {
            return null;
        }
        return byUrl.computeIfAbsent(server.url, url -> {
            servers.add(server);
            return server;
        });
    }

    /**
     * Reads the response to GET /v1/metadata, unless it is an older map of the same cluster. Throws
     * any RuntimeException if it is not a map.
     */
    synchronized void update(Map<String, Object> document, Server from) {
        long newVersion = (Long) document.get("version");
        String newClusterId = (String) document.get("cluster_id");
        if (newClusterId.equals(clusterId) && newVersion < version) {
            return;
        }
        var members = Json.list(document.get("members"));
        var nodes = Json.list(document.get("nodes"));
        // A single server is used at the address where it responded, whatever address it reports:
        // it may listen on all interfaces or be behind a proxy.
        boolean isAlone = members.size() == 1 && nodes.size() == 1
                && members.get(0).get("id").equals(nodes.get(0).get("id"));
        Map<Object, Server> metadata = readServers(members, isAlone ? from : null);
        Map<Object, Server> storage = readServers(nodes, isAlone ? from : null);
        Map<Server, Object> racks = new HashMap<>();
        members.forEach(member -> racks.put(metadata.get(member.get("id")), member.get("rack")));
        nodes.forEach(node -> racks.put(storage.get(node.get("id")), node.get("rack")));
        hasFarZones = document.get("settings") instanceof Map<?, ?> settings
                && Boolean.TRUE.equals(settings.get("far"));
        tables = readTables(document, storage);
        zones = readZones(racks.values());
        for (Server server : servers) {
            server.zone = zones.get(racks.get(server));
            boolean wasFenced = server.isFenced;
            server.isFenced = nodes.stream().anyMatch(node
                    -> storage.get(node.get("id")) == server && "fenced".equals(node.get("state")));
            if (server.isFenced && !wasFenced) {
                fencings++;
            }
            server.isStorage = storage.containsValue(server);
            server.isListed = server.isStorage || metadata.containsValue(server);
            server.isMetadata |= server == from || metadata.containsValue(server);
        }
        clusterId = newClusterId;
        version = newVersion;
    }

    /** Returns null if the leader of the request's partition is unknown. */
    Server leader(Request request) {
        return layout(request.table).leader(request.routingKey);
    }

    /** Chooses the server to ask; {@code last} is that of the previous attempt. */
    Route choose(Request request, Server last, long now) {
        boolean forItems = request.table != null;
        long before = version; // another thread may be updating the map
        Server first = forItems ? leader(request) : source;
        if (request.isForAnyReplica && hasFarZones && first != null) {
            first = distance(first, now) == Distance.NEAR ? first : null;
        }
        if (first != null && first.avoidUntil <= now && (forItems || first != last)) {
            return new Route(first, forItems, before);
        }
        return new Route(chooseAny(forItems, last, now), false, before);
    }

    boolean isSilent(Server server, long now) {
        return distance(server, now) == Distance.SILENT;
    }

    boolean mayBeFar(Server server) {
        Zone zone = server.zone;
        return hasFarZones && (zone == null || !zone.isNear);
    }

    private Distance distance(Server server, long now) {
        Zone zone = server.zone;
        Server from = source;
        if (zone != null && (server.isFenced || zone.silentUntil > now)) {
            return Distance.SILENT;
        }
        if (zone == null || !hasFarZones) {
            return Distance.UNKNOWN;
        }
        return zone.distance(from != null && from.zone == zone);
    }

    private Server chooseNearest(List<Server> choices, long now) {
        List<Server> shuffled = new ArrayList<>(choices);
        Collections.shuffle(shuffled, ThreadLocalRandom.current());
        return Collections.min(shuffled, Comparator.comparing(s -> distance(s, now)));
    }

    private Server chooseAny(boolean forItems, Server last, long now) {
        List<Server> every = List.copyOf(servers);
        List<Server> listed = select(every, s -> forItems ? s.isStorage : s.isMetadata);
        // The advertised addresses may be unreachable from here, as with mapped ports.
        List<Server> unlisted = select(every, s -> s.isGiven && !s.isListed);
        List<Server> spare = select(unlisted, s -> forItems ? s.noItemsUntil <= now : !s.hasNoMap);
        List<Server> able = firstNonEmpty(listed, spare, every);
        Predicate<Server> isUsable = s -> s.avoidUntil <= now && s != last;

        List<Server> usable = select(able, isUsable);
        // A fenced server may be frozen.
        List<Server> unfenced = select(usable, s -> !forItems || !s.isFenced);
        List<Server> heard = select(unfenced, s -> !isSilent(s, now));
        List<Server> choices = firstNonEmpty(heard, unfenced, usable);
        if (able.stream().anyMatch(s -> s.avoidUntil > now)) {
            List<Server> proven = select(choices, s -> s.hasResponded);
            choices = firstNonEmpty(proven, select(spare, isUsable), choices);
        }
        if (!choices.isEmpty()) {
            return chooseNearest(choices, now);
        }
        List<Server> rest = new ArrayList<>(able);
        rest.addAll(spare);
        Comparator<Server> avoidedLast = Comparator.comparing(s -> s.avoidUntil > now);
        return Collections.min(rest, avoidedLast.thenComparingLong(s -> s.failedAt));
    }

    /** Returns servers by id, each at the first address that this client can use. */
    private Map<Object, Server> readServers(List<Map<String, Object>> list, Server only) {
        Map<Object, Server> byId = new HashMap<>();
        for (Map<String, Object> entry : list) {
            Server server = only;
            Iterator<?> endpoints = ((List<?>) entry.get("endpoints")).iterator();
            while (server == null && endpoints.hasNext()) {
                server = learn(endpoints.next());
            }
            byId.put(entry.get("id"), server);
        }
        return byId;
    }

    /** Returns the zones by name, or none if there is only one. Known zones are kept. */
    private Map<Object, Zone> readZones(Collection<Object> racks) {
        Map<Object, Zone> byName = new HashMap<>();
        for (Object rack : racks) {
            if (rack != null && !rack.equals("")) {
                byName.put(rack, zones.getOrDefault(rack, new Zone()));
            }
        }
        return byName.size() > 1 ? byName : new HashMap<>();
    }

    private static Map<String, Layout> readTables(
            Map<String, Object> document, Map<Object, Server> storage) {
        Map<Object, Layout> byId = new HashMap<>();
        Map<String, Layout> byName = new HashMap<>();
        for (Map<String, Object> table : Json.list(document.get("tables"))) {
            Map<String, Object> hash = Json.object(table.get("hash"));
            boolean canHash = "jump-xxh3-64".equals(hash.get("algorithm"))
                    && hash.get("version") instanceof Long version && version <= 2;
            Long seed = canHash ? Long.parseUnsignedLong((String) hash.get("seed")) : null;
            Server[] leaders = new Server[Math.toIntExact((Long) table.get("partitions"))];
            long ttlMs = (Long) table.getOrDefault("ttl_ms", 0L);
            boolean evicts = "evict".equals(table.get("when_full"));
            int roots = Math.toIntExact((Long) table.getOrDefault("roots", (long) leaders.length));
            Layout layout = new Layout(leaders, roots, seed, ttlMs, evicts);
            byId.put(table.get("id"), layout);
            byName.put((String) table.get("name"), layout);
        }
        for (Map<String, Object> partition : Json.list(document.get("partitions"))) {
            int number = Math.toIntExact((Long) partition.get("partition"));
            byId.get(partition.get("table")).leaders[number] = storage.get(partition.get("leader"));
        }
        return byName;
    }

    private static List<Server> select(List<Server> from, Predicate<Server> condition) {
        return from.stream().filter(condition).toList();
    }

    private static List<Server> firstNonEmpty(
            List<Server> first, List<Server> second, List<Server> third) {
        if (!first.isEmpty()) {
            return first;
        }
        return second.isEmpty() ? third : second;
    }
}
