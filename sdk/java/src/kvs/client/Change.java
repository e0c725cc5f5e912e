// SPDX-License-Identifier: MIT
package kvs.client;

import java.time.Instant;
import java.util.Map;

/**
 * A change of an item.
 *
 * @param kind "put", "touch" (only expiresAt changed), "delete" or "expire". With after("start"),
 * "copy" comes first, once per existing item, and then "copied", which has no key
 * @param item the item after the change
 * @param writtenAt null for copies
 * @param transaction null unless a transaction with several partition keys or tables has made it
 * @param previous in a table with keep_previous, what a delete or an expiry has removed, with its
 * keys and value but no version; otherwise null
 * @param previousLost the server could not keep that value, as when its disk was full
 */
public record Change(String kind, Item item, Instant writtenAt, Group transaction, Item previous,
        boolean previousLost) {
    /** Makes a change without a previous value, for example in a test. */
    public Change(String kind, Item item, Instant writtenAt, Group transaction) {
        this(kind, item, writtenAt, transaction, null, false);
    }

    /**
     * The changes that one transaction has made in a table.
     *
     * @param id is the same in all tables
     * @param changes their number
     */
    public record Group(String id, long changes) {
        static Group of(Map<String, Object> json) {
            return new Group((String) json.get("id"), (Long) json.get("changes"));
        }
    }

    static Change of(Map<String, Object> json, Mapper mapper) {
        Object group = json.get("transaction");
        Item item = Item.of(json, mapper);
        Item previous = json.containsKey("previous") ? Item.of(Json.object(json.get("previous")),
                                item.key(), item.partitionKey(), mapper)
                                                     : null;
        return new Change((String) json.get("kind"), item, Item.time(json.get("written_at")),
                group == null ? null : Group.of(Json.object(group)), previous,
                Boolean.TRUE.equals(json.get("previous_lost")));
    }

    /**
     * Returns the key of the item.
     *
     * @return "" for the kind "copied"
     */
    public String key() {
        return item.key();
    }
}
