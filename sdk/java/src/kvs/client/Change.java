// SPDX-License-Identifier: MIT
package kvs.client;

import static kvs.client.Json.object;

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
    static Change of(Map<String, Object> o) {
        return new Change((String) o.get("kind"), Item.of(o), Item.time(o.get("written_at")));
    }

    public String key() {
        return item.key();
    }
}
