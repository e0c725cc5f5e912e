// SPDX-License-Identifier: MIT
package kvs.client;

import static kvs.client.Json.list;

import java.util.*;
import java.util.function.Function;

/** Iterates over the items of a list or query, or over changes. Fetches the pages by itself. */
class Pages<T> implements Iterator<T> {
    /**
     * What to fetch. `parameter`: for the cursor, such as "&after=". `place`: partition key of all
     * elements, or null. `name`: of the list in the response.
     */
    record Source<T>(String path, String parameter, byte[] place, String name,
            Function<Map<String, Object>, T> read) {}

    final Table table;
    final Queue<T> page = new ArrayDeque<>();
    String cursor; // of this page
    String next = ""; // cursor of the next page; "" for the first one, null at the end
    private final Source<T> source;

    Pages(Table table, Source<T> source) {
        this.table = table;
        this.source = source;
    }

    /** Fetches the next page. The server may wait up to `wait` ms until it is not empty. */
    void fetch(long wait, long patience) {
        String cursor = Values.escape(Values.bytesOf(next));
        String more = cursor.isEmpty() ? "" : source.parameter + cursor;
        Request r = new Request("GET", source.path + more, source.place, null);
        r.until = wait == 0 ? 0 : Calls.now() + wait;
        r.read = reply -> {
            Map<String, Object> found = reply.json();
            page.addAll(list(found.get(source.name)).stream().map(source.read).toList());
            this.cursor = next;
            next = (String) found.get("next");
            return reply;
        };
        table.calls.call(r, patience).orThrow(r);
    }

    @Override
    public boolean hasNext() {
        long deadline = Calls.now() + table.timeout(); // pages may be empty
        while (page.isEmpty() && next != null) {
            fetch(0, deadline - Calls.now());
        }
        return !page.isEmpty();
    }

    @Override
    public T next() {
        hasNext();
        return page.remove();
    }
}
