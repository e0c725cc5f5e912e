// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.ArrayDeque;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.function.Function;

/** Iterates over the items of a list or query, or over changes, and fetches their pages. */
final class Pages<T> implements Iterator<T> {
    /**
     * What to fetch.
     *
     * @param cursorParameter the name of the parameter for the cursor; "before" reads backwards
     * @param routingKey the partition key of all elements, or null
     * @param parser returns the elements of a response
     */
    record Source<T>(String path, String cursorParameter, byte[] routingKey,
            Function<Map<String, Object>, List<T>> parser) {}

    private final Table table;
    final Queue<T> page = new ArrayDeque<>();
    Map<String, Object> last; // the members of the last response
    String nextCursor; // "" for the first page, null after the last one
    Source<T> source;
    private Long deadline; // shared by pages that make no progress; or null

    Pages(Table table, Source<T> source, String cursor) {
        this.table = table;
        this.source = source;
        this.nextCursor = cursor;
    }

    /** Returns a parser for responses that have a list of this name. */
    static <T> Function<Map<String, Object>, List<T>> listOf(
            String name, Function<Map<String, Object>, T> element) {
        return json -> Json.list(json.get(name)).stream().map(element).toList();
    }

    @Override
    public boolean hasNext() {
        deadline = null;
        while (page.isEmpty() && nextCursor != null) {
            fetchNext();
        }
        return !page.isEmpty();
    }

    @Override
    public T next() {
        hasNext();
        return page.remove();
    }

    void fetchNext() {
        if (deadline == null) {
            deadline = table.deadline();
        }
        fetch(0, deadline);
    }

    /** Fetches a page of changes. The server may wait up to {@code waitMs} until it has some. */
    Map<String, Object> poll(long waitMs) {
        fetch(waitMs, table.deadline() + waitMs);
        return last;
    }

    private void fetch(long waitMs, long until) {
        String path = source.path;
        if (!nextCursor.isEmpty()) {
            path += "&" + source.cursorParameter + "=" + Values.escape(Values.bytesOf(nextCursor));
        }
        Request request = new Request("GET", path);
        request.addHeader("Accept", Response.LEAN);
        request.routingKey = source.routingKey;
        request.waitMs = waitMs;
        request.parser = this::parse;
        Reply reply = table.session.call(request, table.timeout, until);
        if (!reply.isSuccess()) {
            throw request.error(reply);
        }
    }

    private Reply parse(Reply reply) {
        Map<String, Object> json = Response.page(reply);
        String next =
                (String) json.get(source.cursorParameter.equals("before") ? "previous" : "next");
        if (next == null && source.cursorParameter.equals("after")) {
            throw new IllegalArgumentException("it has no cursor");
        }
        page.addAll(source.parser.apply(json));
        if (!page.isEmpty() || json.get("examined") instanceof Long examined && examined > 0) {
            deadline = null;
        }
        last = json;
        nextCursor = next;
        return reply;
    }
}
