// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HashMap;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import kvs.client.Snapshot.Difference;

/**
 * The snapshots of a live query: the first result, and another whenever that changes. Survives
 * failures of servers. After an exception, iterating again continues at the same place. Not
 * thread-safe: to end it, interrupt its thread or close the client.
 */
public final class Live implements Iterable<Snapshot>, Iterator<Snapshot> {
    /** The item is null if it is not in the result. */
    private record Entry(String id, String sort, Item item) {
        static Entry of(Map<String, Object> row, Mapper mapper, boolean isDescending) {
            String id = Objects.requireNonNull((String) row.get("id"), "a change has no id");
            Object item = row.get("item");
            String sort = isDescending && row.containsKey("sort_desc") ? "sort_desc" : "sort";
            return new Entry(id, "" + row.get(sort),
                    item == null ? null : Item.of(Json.object(item), mapper));
        }
    }

    private final Pages<Entry> pages;
    private final Comparator<Entry> order;
    private final Map<String, Entry> held = new HashMap<>();
    // For the ids that pages have named since the last snapshot, what that one had; or null.
    private final Map<String, Entry> shown = new LinkedHashMap<>();
    private boolean isFirst = true;

    Live(Table table, String path, byte[] routingKey, boolean isDescending) {
        var source = new Pages.Source<>(path, "after", routingKey,
                Pages.listOf("changes", row -> Entry.of(row, table.mapper, isDescending)));
        pages = new Pages<>(table, source, "start");
        Comparator<Entry> ascending = Comparator.comparing(Entry::sort);
        order = isDescending ? ascending.reversed() : ascending;
    }

    @Override
    public Iterator<Snapshot> iterator() {
        return this;
    }

    /**
     * Does not wait.
     *
     * @return always true
     */
    @Override
    public boolean hasNext() {
        return true;
    }

    /**
     * Waits until the result has changed, except for the first time.
     *
     * @return the new result
     */
    @Override
    public Snapshot next() {
        while (true) {
            if (!readPage()) {
                continue;
            }
            List<Difference> changes = takeChanges();
            if (isFirst || !changes.isEmpty()) {
                isFirst = false;
                return new Snapshot(
                        held.values().stream().sorted(order).map(Entry::item).toList(), changes);
            }
        }
    }

    /** Returns whether the result is complete. */
    private boolean readPage() {
        Map<String, Object> page =
                pages.poll(pages.nextCursor.equals("start") ? 0 : Request.LONG_POLL_MS_MAX);
        if (Boolean.TRUE.equals(page.get("reset"))) {
            List.copyOf(held.keySet()).forEach(id -> set(new Entry(id, "", null)));
        }
        pages.page.forEach(this::set);
        pages.page.clear();
        return Boolean.TRUE.equals(page.get("ready"));
    }

    private void set(Entry entry) {
        Entry before = entry.item == null ? held.remove(entry.id) : held.put(entry.id, entry);
        if ((before != null || entry.item != null) && !shown.containsKey(entry.id)) {
            shown.put(entry.id, before);
        }
    }

    private List<Difference> takeChanges() {
        List<Difference> changes = new ArrayList<>();
        shown.forEach((id, before) -> {
            Item old = before == null ? null : before.item;
            Item item = held.containsKey(id) ? held.get(id).item : null;
            if (old == null && item != null) {
                changes.add(new Difference("enter", item, null));
            } else if (old != null && item == null) {
                changes.add(new Difference("leave", null, old));
            } else if (old != null && !isSame(item, old)) {
                changes.add(new Difference("change", item, old));
            }
        });
        shown.clear();
        return List.copyOf(changes);
    }

    /** Versions repeat in a table that was deleted and created again. */
    private static boolean isSame(Item one, Item other) {
        return one.version().equals(other.version()) && Arrays.equals(one.data(), other.data());
    }
}
