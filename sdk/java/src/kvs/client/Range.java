// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import kvs.client.Values.Query;

/** The items that a list or query selects; see "Pages" in sdk/client/protocol.md. */
final class Range {
    private static final int LIMIT_MAX = 1000; // items in one response

    private final Table table;
    private final String path;
    private final boolean isByKey;
    private final Options options;

    /** If the index is null, this is a range of keys. */
    Range(Table table, String index, Options options) {
        if (index == null && options.hasEq) {
            throw KvsException.invalid("eq needs the name of an index");
        }
        if (options.hasEq && options.eq == null && options.start == null && options.end == null) {
            throw KvsException.invalid("eq is null. To get all items, leave it out");
        }
        this.table = table;
        this.isByKey = index == null;
        this.path = table.path() + (isByKey ? "/items" : Indexes.itemsPath(index));
        this.options = table.place(options);
    }

    Table.Items items() {
        Pages.Source<Item> source = itemSource(options.pageSize);
        return () -> new Pages<>(table, source, "");
    }

    Page page() {
        List<Item> items = new ArrayList<>();
        Pages<Item> pages = new Pages<>(table, null, options.cursor);
        while (pages.nextCursor != null && items.size() < options.limit) {
            pages.source = itemSource(Math.min(LIMIT_MAX, options.limit - items.size()));
            pages.fetchNext();
            items.addAll(pages.page);
            pages.page.clear();
        }
        return new Page(List.copyOf(items), pages.nextCursor);
    }

    long count() {
        String first = path + query().add("count", true);
        var source = new Pages.Source<>(first, "cursor", options.partitionKey, Range::countOf);
        Pages<Long> counts = new Pages<>(table, source, "");
        long total = 0;
        while (counts.hasNext()) {
            total += counts.next();
        }
        return total;
    }

    private static List<Long> countOf(Map<String, Object> page) {
        return List.of((Long) page.get("count"));
    }

    private Pages.Source<Item> itemSource(int limit) {
        Query query = query();
        query.add("order", options.descending ? "desc" : null);
        query.add("select", options.select);
        query.add("values", options.withValues ? null : false);
        query.add("limit", limit);
        return new Pages.Source<>(
                path + query, "cursor", options.partitionKey, Pages.listOf("items", Item::of));
    }

    private Query query() {
        Query query = new Query().add("eq", options.eq);
        options.moreEq.forEach(value -> query.add("eq", value));
        query.add("prefix", options.prefix);
        query.add(isByKey ? "start" : "from", options.start);
        query.add(isByKey ? "end" : "to", options.end);
        query.add("where", options.where);
        query.add("partition_key", options.partitionKey);
        query.add("exact", options.exact || options.partitionKey != null ? true : null);
        return query.add("read", table.read);
    }
}
