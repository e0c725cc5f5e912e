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
 */
public record Change(String kind, Item item, Instant writtenAt) {
    static Change of(Map<String, Object> json) {
        return new Change(
                (String) json.get("kind"), Item.of(json), Item.time(json.get("written_at")));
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
