// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;

/** Requests the pages of a watch; see "Watches" in sdk/client/protocol.md. */
final class Feed {
    private static final int PARTITIONS_MAX = 256; // in one request
    private static final long ROUND_MS = 200; // for all ranges together, if there are no changes
    private static final String COPYING = "~";
    private static final String FOLLOWING = ".";

    /** Some changes, and the position after them. */
    record Part(List<Change> changes, String next) {}

    private final Table table;
    private final String path;
    private int idleCount; // of ranges in a row that had no changes

    Feed(Table table, String path) {
        this.table = table;
        this.path = path;
    }

    /** The server may wait up to {@code waitMs} for a change. */
    Part fetch(String cursor, long waitMs) {
        if (cursor.contains(",")) {
            return fetchRange(cursor, waitMs);
        }
        try {
            return ask("", cursor, waitMs);
        } catch (KvsException e) {
            boolean isFirst = List.of("", "now", "start").contains(cursor);
            boolean mayDivide = isFirst && e.status == 400 && table.partitionKey == null;
            String next = mayDivide ? divide(cursor) : "";
            if (next.isEmpty()) {
                throw e;
            }
            return new Part(List.of(), next);
        }
    }

    private Part ask(String range, String cursor, long waitMs) {
        String more = range.isEmpty() ? "" : "&partitions=" + Values.escape(Values.bytesOf(range));
        var source = new Pages.Source<>(path + more, "after", table.partitionKey,
                Pages.listOf("changes", row -> Change.of(row, table.mapper)));
        Pages<Change> pages = new Pages<>(table, source, cursor);
        pages.poll(waitMs);
        return new Part(new ArrayList<>(pages.page), pages.nextCursor);
    }

    /** Returns a cursor with ranges, or "" if the table needs none. */
    private String divide(String cursor) {
        Request request = new Request("GET", table.path());
        request.parser = reply -> {
            reply.value = reply.json();
            return reply;
        };
        Reply reply = table.session.call(request, table.timeout);
        if (!reply.isSuccess()) {
            throw request.error(reply);
        }
        Map<String, Object> settings = Json.object(reply.value);
        long count = (Long) settings.getOrDefault("partitions", 1L);
        long roots = (Long) settings.getOrDefault("roots", count);
        long step = count > PARTITIONS_MAX ? PARTITIONS_MAX * roots / count : 0;
        StringJoiner ranges = new StringJoiner(",");
        for (long first = 0; step > 0 && first < roots; first += step) {
            String range = first + "-" + (Math.min(first + step, roots) - 1);
            ranges.add(cursor.equals("start") ? range + COPYING + cursor
                                              : range + FOLLOWING + ask(range, "", 0).next);
        }
        return ranges.toString();
    }

    /** Reads the first range, which then becomes the last. */
    private Part fetchRange(String cursor, long waitMs) {
        String[] firstAndOthers = cursor.split(",", 2);
        String others = firstAndOthers[1];
        String[] one = (firstAndOthers[0] + FOLLOWING).split("[~.]", -1);
        boolean isCopying = firstAndOthers[0].contains(COPYING);
        int count = cursor.split(",").length;
        Part part = ask(
                one[0], one[1], idleCount >= count ? Math.min(waitMs, ROUND_MS / count + 1) : 0);
        idleCount = isCopying || !part.changes.isEmpty() ? 0 : idleCount + 1;
        isCopying &= part.changes.stream().noneMatch(change -> change.kind().equals("copied"));
        if (others.contains(COPYING)) {
            part.changes.removeIf(change -> change.kind().equals("copied"));
        }
        return new Part(part.changes,
                others + "," + one[0] + (isCopying ? COPYING : FOLLOWING) + part.next);
    }
}
