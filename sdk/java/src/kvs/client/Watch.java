// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.ArrayDeque;
import java.util.Iterator;
import java.util.Queue;

/**
 * The changes of a table. Changes of the same key arrive in order, each at least once. Waits for
 * the next change and survives failures of servers. After an exception, iterating again continues
 * at the same change. Not thread-safe: to end it, interrupt its thread or close the client.
 */
public final class Watch implements Iterable<Change>, Iterator<Change> {
    private final Feed feed;
    private final Queue<Change> page = new ArrayDeque<>();
    private String pageCursor; // with which this page was requested
    private String nextCursor;

    Watch(Table table, String path, String after) {
        feed = new Feed(table, path);
        nextCursor = after;
        if (after.isEmpty()) {
            fetch(0);
        }
    }

    private void fetch(long waitMs) {
        Feed.Part part = feed.fetch(nextCursor, waitMs);
        page.addAll(part.changes());
        pageCursor = nextCursor;
        nextCursor = part.next();
    }

    /**
     * Returns the position of the last change. Store it after handling a change; after a restart,
     * {@link Option#after} continues there. The last changes may be repeated.
     *
     * @return an opaque text
     */
    public String cursor() {
        return page.isEmpty() ? nextCursor : pageCursor;
    }

    @Override
    public Iterator<Change> iterator() {
        return this;
    }

    /**
     * Waits for the next change.
     *
     * @return always true
     */
    @Override
    public boolean hasNext() {
        while (page.isEmpty()) {
            fetch(Request.LONG_POLL_MS_MAX);
        }
        return true;
    }

    @Override
    public Change next() {
        hasNext();
        return page.remove();
    }
}
