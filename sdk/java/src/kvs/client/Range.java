// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.ArrayList;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import kvs.client.Values.Query;

/** The items that a list or query selects; see "Pages" in sdk/client/protocol.md. */
final class Range {
    private static final int LIMIT_MAX = 1000; // items in one response
    private static final int LIMIT_DEFAULT = 100; // of a page

    private final Table table;
    private final String path;
    private final String index;
    private final boolean isByKey;
    private final Options options;

    /** If the index is null, this is a range of keys. */
    Range(Table table, String index, Options options) {
        if (index == null && (options.hasEq || !options.anyOf.isEmpty())) {
            throw KvsException.invalid("eq and anyOf need the name of an index");
        }
        if (options.hasEq && options.eq == null && options.start == null && options.end == null) {
            throw KvsException.invalid("eq is null. To get all items, leave it out");
        }
        this.table = table;
        this.index = index;
        this.isByKey = index == null;
        this.path = table.path() + (isByKey ? "/items" : Indexes.itemsPath(index));
        this.options = table.place(options);
    }

    Table.Items items() {
        Pages.Source<Item> source = itemSource(options.pageSize, "cursor");
        return () -> new Pages<>(table, source, "");
    }

    Page page() {
        boolean isBackwards = !options.before.isEmpty();
        if (isBackwards && !options.cursor.isEmpty()) {
            throw KvsException.invalid("give either cursor or before, not both");
        }
        int limit = Objects.requireNonNullElse(options.limit, LIMIT_DEFAULT);
        List<Item> items = new ArrayList<>();
        Pages<Item> pages = new Pages<>(table, null, options.cursor + options.before);
        Map<String, Object> first = Map.of();
        while (pages.nextCursor != null && items.size() < limit) {
            int missing = Math.min(LIMIT_MAX, limit - items.size());
            pages.source = itemSource(missing, isBackwards ? "before" : "cursor");
            pages.fetchNext();
            first = first.isEmpty() ? pages.last : first;
            items.addAll(isBackwards ? 0 : items.size(), pages.page);
            pages.page.clear();
        }
        if (isBackwards) {
            return new Page(List.copyOf(items), (String) first.get("next"), pages.nextCursor);
        }
        return new Page(List.copyOf(items), pages.nextCursor, (String) first.get("previous"));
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

    /** Without groupBy, the only key is an empty list. */
    Map<Object, Stats> groups() {
        Query query = query().add("count", true)
                              .add("stats", options.of)
                              .add("group_by", options.groupBy);
        var source = new Pages.Source<>(path + query, "cursor", options.partitionKey,
                page -> Json.list(page.getOrDefault("groups", List.of())));
        return addUp(new Pages<>(table, source, ""));
    }

    static Map<Object, Stats> addUp(Iterator<Map<String, Object>> groups) {
        Map<Object, Stats> totals = new LinkedHashMap<>();
        groups.forEachRemaining(group -> {
            // The values get the classes that they have in Item.value.
            List<?> by = (List<?>) Json.read(Json.write(group.get("by")));
            Object key = by.size() == 1 ? by.get(0) : by;
            totals.put(key, totals.getOrDefault(key, Stats.NONE).with(group));
        });
        return totals;
    }

    /** Returns a count as an operation of a transaction, with the statistics of the options. */
    Question countQuestion() {
        Query query = bounds().add("index", index).add("count", true);
        query.add("stats", options.of).add("group_by", options.groupBy);
        return Question.of(query.parameters, options.partitionKey);
    }

    /** Returns the items as an operation of a transaction. */
    Question itemsQuestion() {
        Query query = bounds().add("index", index).add("select", options.select);
        query.add("order", options.descending ? "desc" : null).add("limit", options.limit);
        query.add("values", options.withValues ? null : false);
        return Question.of(query.parameters, options.partitionKey);
    }

    Live live() {
        Query query = bounds().add("index", index).add("select", options.select);
        if (options.limit != null) {
            query.add("limit", options.limit).add("order", options.descending ? "desc" : null);
        }
        String live = table.path() + "/live" + query.add("values", options.withValues);
        return new Live(table, live, options.partitionKey, options.descending);
    }

    private static List<Long> countOf(Map<String, Object> page) {
        return List.of((Long) page.get("count"));
    }

    private Pages.Source<Item> itemSource(int limit, String cursorParameter) {
        Query query = query();
        query.add("order", options.descending ? "desc" : null);
        query.add("select", options.select);
        query.add("values", options.withValues ? null : false);
        query.add("limit", limit);
        return new Pages.Source<>(path + query, cursorParameter, options.partitionKey,
                Pages.listOf("items", row -> Item.of(row, table.mapper)));
    }

    private Query query() {
        Query query = bounds();
        query.add("exact", options.exact || options.partitionKey != null ? true : null);
        return query.add("read", table.read);
    }

    private Query bounds() {
        Query query = new Query().add("eq", options.eq);
        options.moreEq.forEach(value -> query.add("eq", value));
        options.anyOf.forEach(value -> query.add("in", value));
        query.add("prefix", options.prefix);
        query.add(isByKey ? "start" : "from", options.start);
        query.add(isByKey ? "end" : "to", options.end);
        query.add("where", options.where);
        return query.add("partition_key", options.partitionKey);
    }
}
