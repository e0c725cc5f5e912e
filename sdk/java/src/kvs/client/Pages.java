// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.ArrayDeque;
import java.util.Iterator;
import java.util.Map;
import java.util.Queue;
import java.util.function.Function;

/** Iterates over the items of a list or query, or over changes, and fetches their pages. */
class Pages<T> implements Iterator<T> {
    /**
     * What to fetch.
     *
     * @param cursorParameter the name of the parameter for the cursor
     * @param routingKey the partition key of all elements, or null
     * @param listName the name of the list in the response
     */
    record Source<T>(String path, String cursorParameter, byte[] routingKey, String listName,
            Function<Map<String, Object>, T> parser) {}

    final Table table;
    final Queue<T> page = new ArrayDeque<>();
    String pageCursor; // with which this page was requested
    String nextCursor; // "" for the first page, null after the last one
    private final Source<T> source;

    Pages(Table table, Source<T> source, String cursor) {
        this.table = table;
        this.source = source;
        this.nextCursor = cursor;
    }

    @Override
    public boolean hasNext() {
        long deadline = table.deadline(); // for the next element: pages may be empty
        while (page.isEmpty() && nextCursor != null) {
            fetch(0, deadline);
        }
        return !page.isEmpty();
    }

    @Override
    public T next() {
        hasNext();
        return page.remove();
    }

    /** Fetches the next page. The server may wait up to {@code waitMs} until it is not empty. */
    final void fetch(long waitMs, long deadline) {
        String path = source.path;
        if (!nextCursor.isEmpty()) {
            path += "&" + source.cursorParameter + "=" + Values.escape(Values.bytesOf(nextCursor));
        }
        Request request = new Request("GET", path);
        request.routingKey = source.routingKey;
        request.waitMs = waitMs;
        request.parser = this::parse;
        Reply reply = table.session.call(request, table.timeout, deadline);
        if (!reply.isSuccess()) {
            throw request.error(reply);
        }
    }

    private Reply parse(Reply reply) {
        Map<String, Object> json = reply.json();
        String next = (String) json.get("next");
        page.addAll(Json.list(json.get(source.listName)).stream().map(source.parser).toList());
        pageCursor = nextCursor;
        nextCursor = next;
        return reply;
    }
}
