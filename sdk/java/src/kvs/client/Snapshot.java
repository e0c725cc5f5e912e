// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.List;

/**
 * The result of a live query.
 *
 * @param items all that match, in the order of the query
 * @param changes the differences from the previous snapshot. In the first, all items enter
 */
public record Snapshot(List<Item> items, List<Snapshot.Difference> changes) {
    /**
     * How an item differs from the previous snapshot.
     *
     * @param kind "enter", "change" or "leave"
     * @param item as it is now; null if it has left the result
     * @param old as it was; null if it has entered
     */
    public record Difference(String kind, Item item, Item old) {}
}
