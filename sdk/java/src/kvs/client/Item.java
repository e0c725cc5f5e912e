// SPDX-License-Identifier: MIT
package kvs.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static kvs.client.Json.object;

import java.time.Instant;
import java.util.Map;

/**
 * An item as read from a server.
 *
 * @param key as text. Bytes that are not UTF-8 are represented as in {@link Values#keyOf}
 * @param data the value as stored; null if it was not requested
 * @param version identifies the write that created it, such as "3-1042". Versions are never reused
 * @param expiresAt null if it does not expire
 * @param indexes the `indexes` it was written with; only set by list and query
 */
public record Item(String key, String partitionKey, byte[] data, String contentType, String version,
        Instant expiresAt, Map<String, Object> indexes) {
    /** The value as a String, byte[] or parsed JSON (see {@link Json}), by its contentType. */
    public Object value() {
        return data == null ? null : Values.decode(data, contentType);
    }

    /** The value as a map, if it is a JSON object. */
    public Map<String, Object> map() {
        return object(value());
    }

    /** The value as text, for example to pass JSON to a mapper of your own. */
    public String text() {
        return data == null ? null : new String(data, UTF_8);
    }

    static Item of(Map<String, Object> o) {
        byte[] name = Values.take(o, "key"); // "copied" has no key
        String key = name == null ? "" : Values.keyOf(name);
        byte[] place = Values.take(o, "partition_key"); // only present if it differs from the key
        return new Item(key, place == null ? key : Values.keyOf(place), Values.take(o, "value"),
                (String) o.getOrDefault("content_type", ""), (String) o.getOrDefault("version", ""),
                time(o.get("expires_at")), object(o.getOrDefault("indexes", Map.of())));
    }

    /** Converts ms, as a number or text. Returns null for null. */
    static Instant time(Object ms) {
        return ms == null ? null : Instant.ofEpochMilli(Long.parseLong(ms.toString()));
    }
}
