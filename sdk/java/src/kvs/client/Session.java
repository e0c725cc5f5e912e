// SPDX-License-Identifier: MIT
package kvs.client;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.SecureRandom;
import java.util.Base64;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import kvs.client.ClusterMap.Route;

/**
 * The state of a client. Runs calls with all their attempts; sdk/client/protocol.md has the rules.
 */
final class Session {
    private static final long TIMEOUT_MS_MAX = 86_400_000; // longer timeouts are shortened
    static final System.Logger LOG = System.getLogger("kvs");

    final ClusterMap map;
    final ConnectionPool pool;
    final long timeout;
    final Mapper mapper;
    private final Long tryTimeout;
    private final Token token;
    private final MapLoader loader;
    private final Retry.Budget budget;
    /** Has a value while the thread runs a function of a transaction, or a task of one. */
    final ThreadLocal<Transaction> running = new ThreadLocal<>();
    private final String keyStem = newKeyStem();
    private final AtomicLong keyNumber = new AtomicLong();

    Session(String endpoints, Options options) {
        map = new ClusterMap(endpoints);
        pool = new ConnectionPool(options.tls, options.maxAnswer);
        timeout = options.timeoutOr(10_000);
        mapper = Objects.requireNonNullElse(options.mapper, Mapper.DEFAULT);
        tryTimeout = options.tryTimeout;
        token = new Token(options.authorization, options.tokenFile);
        budget = new Retry.Budget(options.retriesPerSecond);
        loader = new MapLoader(map, pool, token, budget);
    }

    /** Returns the deadline of a call that begins now. */
    static long deadline(long callTimeout) {
        return Clock.now() + Math.min(callTimeout, TIMEOUT_MS_MAX);
    }

    /** Throws if this thread runs a function, which must not use items without its Transaction. */
    void refuseBypass() {
        Transaction transaction = running.get();
        if (transaction != null && !transaction.isOver) {
            throw KvsException.invalid("this call would bypass the running transaction. Use the "
                    + "function's argument, as in tx.get(table, key) or tx.count(table). For a "
                    + "call that must not be a part of the transaction, use another client");
        }
    }

    /** Returns a task that belongs to the function of this thread, wherever it runs. */
    <T> Supplier<T> withinRunning(Supplier<T> task) {
        Transaction transaction = running.get();
        return () -> {
            running.set(transaction);
            try {
                return task.get();
            } finally {
                running.remove();
            }
        };
    }

    /** Sends a request until it succeeds or fails permanently, and returns the last reply. */
    Reply call(Request request, long callTimeout) {
        return call(request, callTimeout, deadline(callTimeout) + request.waitMs + request.queueMs);
    }

    /** The same for a request of a call that has already used a part of its timeout. */
    Reply call(Request request, long callTimeout, long deadline) {
        if (request.table != null && !request.isOfFunction) {
            refuseBypass();
        }
        long waitUntil = Clock.now() + request.waitMs;
        long attemptTimeout = attemptTimeout(callTimeout) + request.queueMs;
        Retry retry = new Retry(budget, deadline);
        budget.earn();
        loadMap(callTimeout, deadline);
        prepare(request);
        Route route = map.choose(request, null, Clock.now());
        Retry.Causes causes = new Retry.Causes();
        while (true) {
            Reply reply = attempt(request, route, waitUntil, attemptTimeout, deadline);
            Reply verdict = examine(request, route.server(), reply);
            if (verdict.isSuccess() || request.doubt && !request.isRepeatable()) {
                return reply;
            }
            if (verdict.code().equals(request.finalCode)) {
                return reply;
            }
            causes.note(verdict);
            Server leader = verdict.status == 421 ? map.learn(verdict.problem.get("leader")) : null;
            if (leader != null && leader.isFenced && request.table != null) {
                leader = null; // the server that names it has an older map
            }
            long pause = retry.pause(verdict, leader != null, Clock.now());
            logFailure(request, verdict, pause);
            if (pause > 0) {
                long limit = Math.min(deadline, Clock.now() + pause + attemptTimeout);
                loader.pause(pause, route.mapVersion(), limit);
            }
            if (pause == Retry.GIVE_UP || Clock.now() >= deadline) {
                return reply;
            }
            if (leader == null) {
                loadMap(callTimeout, deadline);
                route = map.choose(request, route.server(), Clock.now());
            } else {
                route = new Route(leader, true, map.version);
            }
        }
    }

    /**
     * Fetches the map if that is due, for at most one attempt's time: calls also work without it.
     */
    void loadMap(long callTimeout, long deadline) {
        loader.refresh(Math.min(deadline, Clock.now() + attemptTimeout(callTimeout)));
    }

    private long attemptTimeout(long callTimeout) {
        return Math.min(tryTimeout == null ? callTimeout / 3 + 1 : tryTimeout, TIMEOUT_MS_MAX);
    }

    /** Adds what all attempts have in common. */
    private void prepare(Request request) {
        if (request.table != null) {
            request.addHeader("KVS-Map-Version", Long.toString(map.version));
        }
        if (request.isKeyed && request.key == null) {
            request.key = Long.toHexString(keyNumber.getAndIncrement()) + keyStem;
        }
        request.addHeader("Idempotency-Key", request.key);
    }

    /** Returns the end of this client's serial idempotency keys. */
    private static String newKeyStem() {
        byte[] random = new byte[8];
        new SecureRandom().nextBytes(random);
        return "~" + Base64.getUrlEncoder().encodeToString(random).substring(0, 10);
    }

    private Reply attempt(
            Request request, Route route, long waitUntil, long attemptTimeout, long deadline) {
        Server server = route.server();
        long now = Clock.now();
        if (now >= deadline) {
            return Reply.late(server, false);
        }
        long wait = Math.max(0, waitUntil - now);
        String moreHeaders = token.header() + (route.isDirect() ? "KVS-Route: direct\r\n" : "");
        byte[] data = request.encode(server, moreHeaders, wait);
        long limit = Math.min(deadline, now + wait + attemptTimeout);
        BooleanSupplier isSuperseded = request.mayBeAbandoned() ? watch(request, route) : null;
        Reply reply = pool.exchange(server, request, data, limit, isSuperseded);
        if (!reply.superseded) {
            server.record(reply, Clock.now() - now, !request.isWrite && request.waitMs == 0);
        }
        return reply;
    }

    /**
     * Returns the condition that another server should get the request. It also looks for a map.
     */
    private BooleanSupplier watch(Request request, Route route) {
        Server leader = route.isDirect() ? route.server() : map.leader(request);
        long began = Clock.now();
        long fencings = map.fencings;
        return () -> {
            Server current = map.leader(request);
            if (map.version != route.mapVersion() && current != null && current != leader) {
                return true;
            }
            if (!request.waitsForLeader(route.isDirect())) {
                return hasFailed(route.server(), began, fencings);
            }
            loader.check(route.server());
            return false;
        };
    }

    /** Whether an attempt waits in vain; see "Failover" in protocol.md. */
    private boolean hasFailed(Server server, long since, long fencings) {
        if (map.servers().size() == 1) {
            return false;
        }
        loader.listen();
        if (server.isSilentSince(since)) {
            return true;
        }
        boolean mayBeFenced = server.isFenced || !server.isListed;
        return mayBeFenced && map.fencings != fencings;
    }

    /** Learns from a reply, and returns the one that decides whether to retry. */
    private Reply examine(Request request, Server server, Reply reply) {
        Reply verdict = reply;
        reply.endpoint = server.url;
        loader.observe(reply);
        if (reply.isSuccess()) {
            try {
                verdict = request.parser.apply(reply);
            } catch (RuntimeException e) {
                reply.reject(e);
            }
        } else if (request.table != null && isMisdirected(reply)) {
            server.recordNoItems();
            reply.status = 421;
        }
        request.doubt |= request.isWrite && (reply.doubt || verdict.isAmbiguous());
        request.isApplied |= request.isWrite && "applied".equals(reply.problem.get("outcome"));
        return verdict;
    }

    /**
     * Whether a 404 says nothing about the item, because it comes from a server that stores no
     * items or is not kvs.
     */
    private static boolean isMisdirected(Reply reply) {
        if (reply.status != 404 || reply.headers.containsKey("kvs-partition")) {
            return false;
        }
        return Set.of("resource_not_found", Reply.NO_PROBLEM_DOCUMENT).contains(reply.code());
    }

    private static void logFailure(Request request, Reply reply, long pause) {
        if (LOG.isLoggable(Level.DEBUG)) {
            String action = pause == Retry.GIVE_UP ? "giving up" : "retrying in " + pause + " ms";
            String what = reply.status + " " + reply.code();
            LOG.log(Level.DEBUG, request + " at " + reply.endpoint + ": " + what + ", " + action);
        }
    }

    /** The token of a client; see "Tokens" in sdk/client/protocol.md. */
    static final class Token {
        private static final long FRESH_NS = 1_000_000_000;

        private final Path file; // or null
        private volatile String header;
        private volatile long readAt = System.nanoTime();

        Token(String authorization, Path file) {
            this.file = file;
            header = file != null ? read(file)
                                  : Request.formatHeader("Authorization", authorization);
        }

        /** Returns the line for a request that is sent now, or "" without a token. */
        String header() {
            if (file != null && System.nanoTime() - readAt >= FRESH_NS) {
                readAt = System.nanoTime();
                try {
                    header = read(file);
                } catch (KvsException e) {
                    LOG.log(Level.DEBUG, "keeping the former token: " + e.getMessage());
                }
            }
            return header;
        }

        private static String read(Path file) {
            String word;
            try {
                word = Files.readString(file).replace("\uFEFF", "").strip().split("\\s")[0];
            } catch (IOException e) {
                throw KvsException.invalid("cannot read the token file: " + e);
            }
            if (word.isEmpty()) {
                throw KvsException.invalid("the token file " + file + " is empty");
            }
            return Request.formatHeader("Authorization", "Bearer " + word);
        }
    }
}
