// SPDX-License-Identifier: MIT
package kvs.client;

import java.lang.System.Logger.Level;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.regex.Pattern;

/**
 * Fetches the cluster map: before the first request, and again when a response suggests that there
 * is a newer one. One thread at a time does so. Others wait for it only if there is no map yet.
 */
final class MapLoader {
    private static final long RESPONSE_MS_MAX = 3000;
    // For a newer map, while there is another server to ask.
    private static final long QUICK_RESPONSE_MS_MAX = 500;
    private static final long FAR_RESPONSE_MS_MAX = 1000; // the same in a zone that may be far
    private static final long WAIT_MS_MAX = 200; // short, so that a silent server is noticed
    private static final long LISTEN_MS = 1000; // how often a client with long polls asks
    private static final long LOOK_MS = 5; // how often threads look for the first map
    private static final Set<Integer> SIGNS_OF_CHANGE = Set.of(0, 421, 502, 503);
    private static final Pattern VERSION = Pattern.compile("\\d{1,18}");
    private static final System.Logger LOG = System.getLogger("kvs");

    private final ClusterMap map;
    private final ConnectionPool pool;
    private final Session.Token token;
    private final Retry.Budget budget;
    private final AtomicBoolean isLoading = new AtomicBoolean();
    private volatile boolean isStale;
    // Only for the timer's thread.
    private long checkDue;
    private long listenDue;

    MapLoader(ClusterMap map, ConnectionPool pool, Session.Token token, Retry.Budget budget) {
        this.map = map;
        this.pool = pool;
        this.token = token;
        this.budget = budget;
    }

    /** Notes whether a response suggests that the map is outdated. */
    void observe(Reply reply) {
        String version = reply.headers.get("kvs-map-version");
        boolean isNewer = version != null && VERSION.matcher(version).matches()
                && Long.parseLong(version) > map.version;
        if (isNewer || SIGNS_OF_CHANGE.contains(reply.status)) {
            isStale = true;
        }
    }

    /** Fetches the map if that is due. */
    void refresh(long deadline) {
        if (isStale || map.version == 0) {
            load(0, deadline, null);
        }
    }

    /** Waits before a retry. A map other than {@code version} ends the pause. */
    void pause(long ms, long version, long deadline) {
        long end = Clock.now() + ms;
        while (map.version == version && mayContinue(end)) {
            if (version != 0) {
                long left = Math.max(0, end - Clock.now());
                load(Math.min(left, WAIT_MS_MAX), deadline, null);
            }
            if (map.version == version) {
                pool.sleep(Math.min(Connection.CHECK_MS, end - Clock.now()));
            }
        }
    }

    /** Looks for a newer map in the background, on behalf of all attempts that are overdue. */
    void check(Server silent) {
        long now = Clock.now();
        if (map.version != 0 && !isLoading.get() && now >= checkDue) {
            checkDue = now + Connection.CHECK_MS;
            Runnable task = () -> load(WAIT_MS_MAX, now + RESPONSE_MS_MAX, silent);
            Threads.daemon("kvs map", task).start();
        }
    }

    /** Looks for a newer map in the background, on behalf of all long polls. */
    void listen() {
        long now = Clock.now();
        if (map.version != 0 && !isLoading.get() && now >= listenDue) {
            listenDue = now + LISTEN_MS;
            Threads.daemon("kvs map", () -> load(0, now + RESPONSE_MS_MAX, null)).start();
        }
    }

    /** The server may wait up to {@code wait} ms for a newer map. {@code silent} is not asked. */
    private void load(long wait, long deadline, Server silent) {
        if (isLoading.compareAndSet(false, true)) {
            try {
                isStale = false;
                askServers(wait, deadline, silent);
            } finally {
                isLoading.set(false);
            }
        }
        while (map.version == 0 && isLoading.get() && mayContinue(deadline)) {
            pool.sleep(LOOK_MS);
        }
    }

    private boolean mayContinue(long deadline) {
        return Clock.now() < deadline && !pool.isCancelled();
    }

    private void askServers(long wait, long deadline, Server silent) {
        Set<Server> asked = new HashSet<>();
        asked.add(silent);
        while (mayContinue(deadline)) {
            Server server = nextServer(asked);
            if (server == null) {
                map.source = null;
                return;
            }
            asked.add(server);
            long limit = deadline;
            if (map.version != 0 && nextServer(asked) != null) {
                limit = Math.min(deadline, Clock.now() + wait + quickMs(server));
            }
            try {
                if (ask(server, wait, limit)) {
                    map.source = server;
                    return;
                }
            } catch (RuntimeException e) {
                LOG.log(Level.DEBUG, () -> server.url + " returned no map: " + e);
            }
        }
    }

    private Server nextServer(Set<Server> asked) {
        long now = Clock.now();
        Comparator<Server> silentLast = Comparator.comparing(s -> map.isSilent(s, now));
        Comparator<Server> order = silentLast.thenComparing(map::mayBeFar)
                                           .thenComparing(s -> s != map.source)
                                           .thenComparingLong(s -> s.failedAt);
        return map.servers()
                .stream()
                .filter(s -> (s.isMetadata || !s.isStorage) && !s.hasNoMap)
                .filter(s -> s.avoidUntil <= now && !asked.contains(s))
                .min(order)
                .orElse(null);
    }

    private long quickMs(Server server) {
        return map.mayBeFar(server) ? FAR_RESPONSE_MS_MAX : QUICK_RESPONSE_MS_MAX;
    }

    /** Returns whether the server has the map. */
    private boolean ask(Server server, long wait, long deadline) {
        String query = map.version == 0 ? "" : "?after=" + map.version + "&wait=" + wait + "ms";
        long began = Clock.now();
        Reply reply = get(server, "/v1/metadata" + query, wait, deadline);
        long ms = Clock.now() - began;
        boolean isRefusal = reply.status == 404 || reply.status == 421;
        if (reply.status == 200) {
            map.update(reply.json(), server);
            budget.refill();
            server.record(reply, ms, false); // the first map has only just named its zone
        } else if (isRefusal && !reply.code().equals(Reply.NO_PROBLEM_DOCUMENT)) {
            // A storage server: its response or its settings name a metadata server.
            server.hasNoMap = true;
            if (map.learn(reply.problem.get("leader")) == null) {
                readSettings(get(server, "/v1/plugins", 0, deadline));
            }
        }
        return reply.status == 200 || reply.status == 304;
    }

    private void readSettings(Reply reply) {
        Map<String, Object> storage = findNamed(reply.json().get("plugins"), "storage");
        Map<String, Object> option = findNamed(storage.get("options"), "metadata");
        ((List<?>) option.get("value")).forEach(map::learn);
    }

    private static Map<String, Object> findNamed(Object list, String name) {
        var matches = Json.list(list).stream().filter(entry -> name.equals(entry.get("name")));
        return matches.findFirst().orElseThrow();
    }

    private Reply get(Server server, String path, long wait, long deadline) {
        Request request = new Request("GET", path);
        long began = Clock.now();
        long limit = Math.min(deadline, began + wait + RESPONSE_MS_MAX);
        Reply reply = pool.exchange(
                server, request, request.encode(server, token.header(), 0), limit, null);
        server.record(reply, Clock.now() - began, false);
        return reply;
    }
}
