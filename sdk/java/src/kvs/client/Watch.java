// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.Iterator;

/**
 * The changes of a table. Changes of the same key arrive in order, each at least once. Waits for
 * the next change and survives failures of servers. After an exception, iterating again continues
 * at the same change. Not thread-safe.
 */
public final class Watch extends Pages<Change> implements Iterable<Change> {
    Watch(Table table, String path, String after) {
        super(table, new Source<>(path, "&after=", null, "changes", Change::of));
        next = after;
        if (after.isEmpty()) {
            fetch(0, table.timeout());
        }
    }

    /**
     * Position of the last change. Store it after handling a change; after a restart, the option
     * `after` continues there. The last changes may be repeated.
     */
    public String cursor() {
        return page.isEmpty() ? next : cursor;
    }

    @Override
    public Iterator<Change> iterator() {
        return this;
    }

    /** Waits for the next change. Always returns true. */
    @Override
    public boolean hasNext() {
        while (page.isEmpty()) {
            fetch(Calls.WAIT_MS, table.timeout());
        }
        return true;
    }

    @Override
    public Change next() {
        return super.next();
    }
}
