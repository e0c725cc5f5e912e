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
 */
public record Change(String kind, Item item, Instant writtenAt, Group transaction) {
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
        return new Change((String) json.get("kind"), Item.of(json, mapper),
                Item.time(json.get("written_at")),
                group == null ? null : Group.of(Json.object(group)));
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
