// SPDX-License-Identifier: MIT
package kvs.client;

import static kvs.client.Json.list;

import java.lang.System.Logger.Level;
import java.util.*;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;
import kvs.client.KvsException.*;

/**
 * A call with all its attempts: which server to ask, when to retry, and how the call ends.
 *
 * <p>Requests for items go directly to the partition's leader (`KVS-Route: direct`), which is
 * known from the cluster map or from a 421 response. If the leader is unknown or does not respond,
 * any storage server forwards the request. All other requests go to a metadata server.
 *
 * <p>The map is fetched before the first request, and again when a server mentions a newer
 * version. A call that is waiting to retry uses the pause to wait for a newer map.
 */
final class Calls {
    private static final long BAD_MS = 1000; // how long to avoid a server that did not respond
    private static final long MAP_MS = 3000; // timeout for fetching the map
    private static final long SAVED_MS = 10_000;
    private static final long CALL_MS_MAX = 86_400_000; // longer timeouts are shortened
    static final long WAIT_MS = 30_000; // limit of one long poll, so that a dead server is noticed
    private static final System.Logger LOG = System.getLogger("kvs");

    final ClusterMap map;
    private final String token;
    private double spent; // everything up to this time is spent
    private final AtomicBoolean asking = new AtomicBoolean(); // fetching the map
    private volatile boolean stale; // a server mentioned a newer map
    private volatile Server source; // the server that returned the latest map
    private volatile boolean closed;

    Calls(String endpoints, Map<String, Object> options) {
        map = new ClusterMap(endpoints, options);
        token = Request.header("Authorization", options.get("token"));
    }

    long timeout() {
        return (long) map.options.getOrDefault("timeout", 10_000L);
    }

    /** The current time in ms, for measuring durations. */
    static long now() {
        return System.nanoTime() / 1_000_000;
    }

    /** Returns false if the thread was interrupted. */
    static boolean sleep(long ms) {
        LockSupport.parkNanos(ms * 1_000_000);
        return !Thread.currentThread().isInterrupted();
    }

    /**
     * A budget for retries that protects a cluster in trouble from its clients. Each retry spends
     * an interval of time, and each call earns a fifth of one. Up to 10 seconds can be saved.
     * Returns how long to wait until the spent time has passed, in ms.
     */
    private synchronized double spend(double retries) {
        double perSecond = (double) map.options.getOrDefault("retries_per_second", 10.0);
        spent = Math.max(spent, now() - SAVED_MS) + retries * 1000 / Math.max(perSecond, 1e-9);
        return Math.max(0, spent - now());
    }

    /** Sends a request until it succeeds or fails permanently. Returns the last response. */
    Reply call(Request r, long timeout) {
        if (closed) {
            throw new KvsException(Reason.INVALID_REQUEST, r + ": the client is closed", "closed",
                    Outcome.NOT_APPLIED);
        }
        long deadline = now() + r.left() + Math.min(timeout, CALL_MS_MAX);
        spend(-0.2);
        follow(deadline);
        r.add("KVS-Map-Version", map.version); // the same for all attempts
        for (Server server = null, leader = null;;) {
            server = leader != null ? leader : choose(r, server);
            boolean isDirect = r.table != null
                    && (leader != null || server == map.places(r.table).leader(r.place));
            Reply reply = attempt(server, r, isDirect, timeout, deadline);
            Reply judged = judge(r, server, reply);
            if (judged.isSuccess()) {
                return reply;
            }
            leader = judged.status == 421 ? map.server(judged.problem.get("leader")) : null;
            double pause = r.pauseAfter(judged, leader != null);
            pause = now() + pause < deadline ? Math.max(pause, spend(1)) : pause;
            LOG.log(Level.DEBUG,
                    r + " at " + server.url + ": " + judged.status + " " + judged.code()
                            + ", next attempt in " + pause + " ms");
            if (now() + pause >= deadline || !rest(Math.round(pause), deadline)) {
                return reply;
            }
        }
    }

    /** Sends a request once. `timeout`: that of the whole call. */
    private Reply attempt(Server server, Request r, boolean isDirect, long timeout, long deadline) {
        long patience = (long) map.options.getOrDefault("try_timeout", timeout / 3 + 1);
        long end = Math.min(deadline, now() + r.left() + patience);
        Reply reply = server.exchange(r, token + (isDirect ? "KVS-Route: direct\r\n" : ""), end);
        server.badUntil = reply.status == 0 ? now() + BAD_MS : 0;
        if (closed) {
            server.disconnect();
        }
        return reply;
    }

    /** Returns the reply that decides whether to retry. */
    private Reply judge(Request r, Server server, Reply reply) {
        String newer = reply.headers.getOrDefault("kvs-map-version", "0");
        stale |= Set.of(0, 421, 503).contains(reply.status)
                || newer.matches("\\d{1,18}") && Long.parseLong(newer) > map.version;
        if (reply.isSuccess()) {
            try {
                return Objects.requireNonNull(r.read.apply(reply), "it has no ETag");
            } catch (RuntimeException e) {
                reply.because("bad_answer", "unknown",
                        "invalid response from " + server.url + ": " + e.getMessage());
            }
        }
        // A 404 from a server that stores no items, or that is not kvs, does not mean that the item
        // is missing.
        boolean isStrange = reply.status == 404 && !reply.headers.containsKey("kvs-partition")
                && Set.of("resource_not_found", "no_problem_document").contains(reply.code());
        if (r.table != null && isStrange) {
            server.storage = false;
            server.badUntil = now() + BAD_MS;
            reply.status = 421;
        }
        return reply;
    }

    /**
     * Returns the server to ask: the leader, if it is known and responds. Otherwise any server of
     * the right kind except `but`, or if all of them failed, the one that failed first.
     */
    private Server choose(Request r, Server but) {
        long now = now();
        Server first = r.table == null ? source : map.places(r.table).leader(r.place);
        if (first != null && first.badUntil <= now && (first != but || r.table != null)) {
            return first;
        }
        List<Server> every = new ArrayList<>(map.servers.values());
        Collections.shuffle(every);
        return Collections.min(every,
                Comparator.comparing((Server s) -> r.table == null ? !s.metadata : !s.storage)
                        .thenComparing(s -> s == but || s.badUntil > now)
                        .thenComparing(s -> Math.max(now, s.badUntil)));
    }

    // ---- the map ----------------------------------------------------------------------------

    /** Fetches the map if there is none yet, or if a server mentioned a newer one. */
    void follow(long deadline) {
        if (stale || map.version == 0) {
            ask(0, deadline);
        }
    }

    /** Waits to retry, or for a newer map. Returns false if the thread was interrupted. */
    private boolean rest(long pause, long deadline) {
        long end = now() + pause;
        return pause == 0 || ask(pause, deadline) || sleep(end - now());
    }

    /**
     * Fetches a newer map; the server may wait up to `wait` ms for one. Only one thread does so at
     * a time; others wait for it only if there is no map yet. Returns whether there is a new
     * map.
     */
    private boolean ask(long wait, long deadline) {
        long before = map.version;
        if (asking.compareAndSet(false, true)) {
            try {
                stale = false;
                askServers(now() + wait, deadline);
            } finally {
                asking.set(false);
            }
        }
        while (asking.get() && map.version == 0 && now() < deadline && sleep(5)) {
        }
        return map.version != before;
    }

    private void askServers(long until, long deadline) {
        for (Set<Server> tried = new HashSet<>();; tried.add(source)) {
            long now = now();
            source = map.servers.values()
                             .stream()
                             .filter(s
                                     -> !s.noMap && !tried.contains(s) && (s.metadata || !s.storage)
                                             && s.badUntil <= now && now < deadline)
                             .min(Comparator.comparing(s -> s != source))
                             .orElse(null);
            try {
                if (source == null || hasMap(source, until, deadline)) {
                    return;
                }
            } catch (RuntimeException e) {
                LOG.log(Level.DEBUG, source.url + " returned no map: " + e);
            }
        }
    }

    /**
     * Reads the map of a server. Returns false if it has none, and throws any RuntimeException if
     * the response is invalid.
     */
    private boolean hasMap(Server server, long until, long deadline) {
        Reply reply = map.version == 0
                ? get(server, "/v1/metadata", 0, deadline)
                : get(server, "/v1/metadata?after=" + map.version, until, deadline);
        boolean isOurs = !reply.code().equals("no_problem_document");
        if (reply.status == 200) {
            map.read(reply.json(), server);
        } else if (isOurs && (reply.status == 404 || reply.status == 421)) {
            // A storage server: its response or its settings name a metadata server.
            server.noMap = true;
            if (map.server(reply.problem.get("leader")) == null) {
                list(get(server, "/v1/plugins", 0, deadline).json().get("plugins"))
                        .stream()
                        .filter(plugin -> "storage".equals(plugin.get("name")))
                        .flatMap(plugin -> list(plugin.get("options")).stream())
                        .filter(option -> "metadata".equals(option.get("name")))
                        .flatMap(option -> ((List<?>) option.get("value")).stream())
                        .forEach(map::server);
            }
        }
        return reply.isSuccess();
    }

    private Reply get(Server server, String path, long until, long deadline) {
        Request r = new Request("GET", path, null, null);
        r.until = until;
        return attempt(server, r, false, timeout(), Math.min(deadline, now() + r.left() + MAP_MS));
    }

    void close() {
        closed = true;
        map.servers.values().forEach(Server::disconnect);
    }
}
