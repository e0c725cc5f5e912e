// SPDX-License-Identifier: MIT
package kvs.client;

import java.net.InetAddress;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A server, and what the client has learned about it. */
final class Server {
    private static final long AVOID_MS = 1000;
    // For what is unlikely to change: an advertised address that cannot be reached from here, or an
    // endpoint that stores no items.
    private static final long AVOID_LONG_MS = 60_000;
    private static final int UNREADY_COUNT_MAX = 8;
    private static final Pattern URL =
            Pattern.compile("https?://((\\[[0-9a-fA-F:.]+]|[\\w.-]+)(?::([1-9]\\d{0,4}))?)");
    private static final Pattern NUMERIC = Pattern.compile("\\[.*]|\\d+(\\.\\d+){3}");

    final String url;
    final String authority;
    final String host;
    final int port;
    final boolean usesTls;
    volatile boolean isGiven; // one of the endpoints of Client.connect
    volatile boolean isListed; // the map has this address
    volatile boolean isFenced; // according to the map, so it leads nothing
    volatile Zone zone; // null unless the cluster has several
    volatile boolean isMetadata;
    volatile boolean isStorage;
    volatile boolean hasNoMap;
    volatile boolean hasResponded;
    volatile long failedAt;
    volatile long avoidUntil;
    volatile long noItemsUntil;
    private final List<InetAddress> unready = new ArrayList<>(); // the latest is last
    private FutureTask<InetAddress[]> lookup;

    private Server(Matcher parts) {
        url = parts.group();
        authority = parts.group(1);
        host = parts.group(2);
        usesTls = url.startsWith("https");
        int defaultPort = usesTls ? 443 : 80;
        port = parts.group(3) == null ? defaultPort : Integer.parseInt(parts.group(3));
    }

    /** Returns null if the endpoint is invalid. "host" means http://host:9200. */
    static Server parse(String endpoint) {
        String url = endpoint.strip().replaceFirst("/+$", "");
        if (!url.contains("://")) {
            url = "http://" + url + (url.matches(".*:\\d+") ? "" : ":9200");
        }
        Matcher parts = URL.matcher(url);
        Server server = parts.matches() ? new Server(parts) : null;
        return server != null && server.port <= 65_535 ? server : null;
    }

    /**
     * Looks up the addresses in the background, because that has no timeout and cannot be
     * interrupted. Attempts share a look-up that is under way.
     */
    synchronized Future<InetAddress[]> resolve() {
        if (lookup == null || lookup.isDone()) {
            lookup = new FutureTask<>(() -> readyFirst(InetAddress.getAllByName(host)));
            if (isNumeric()) {
                lookup.run();
            } else {
                Threads.daemon("kvs resolver", lookup).start();
            }
        }
        return lookup;
    }

    boolean isNumeric() {
        return NUMERIC.matcher(host).matches();
    }

    /** Makes new connections try the other addresses of the name first. */
    synchronized void recordUnready(InetAddress address) {
        unready.remove(address);
        unready.add(address);
        if (unready.size() > UNREADY_COUNT_MAX) {
            unready.remove(0);
        }
    }

    private synchronized InetAddress[] readyFirst(InetAddress[] addresses) {
        Arrays.sort(addresses, Comparator.comparingInt(unready::indexOf));
        return addresses;
    }

    /** Notes how an attempt has ended, and how many ms it took. */
    void record(Reply reply, long ms, boolean isRead) {
        Zone own = zone;
        if (own != null) {
            own.record(reply, ms, isRead);
        }
        if (reply.isUnreachable()) {
            boolean isUnroutable = reply.timedOut && !reply.sent && !isGiven && !hasResponded;
            failedAt = Clock.now();
            avoidUntil = failedAt + (isUnroutable ? AVOID_LONG_MS : AVOID_MS);
        } else if (reply.status != 0) {
            hasResponded = true;
            avoidUntil = 0;
        }
    }

    /** Whether an attempt has failed since then, and none has had a response. */
    boolean isSilentSince(long time) {
        return failedAt > time && avoidUntil > 0;
    }

    void recordNoItems() {
        isStorage = false;
        failedAt = Clock.now();
        avoidUntil = failedAt + AVOID_MS;
        noItemsUntil = failedAt + AVOID_LONG_MS;
    }
}
