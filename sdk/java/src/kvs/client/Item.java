// SPDX-License-Identifier: MIT
package kvs.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Instant;
import java.util.Map;

/**
 * An item as read from a server.
 *
 * @param key as text. Bytes that are not UTF-8 are represented as in {@link Values#keyOf}
 * @param partitionKey the key, unless the item was written with another one
 * @param data the value as stored; null if it was not requested. With {@link Option#select},
 *         the selected members
 * @param contentType of the value
 * @param version identifies the write that created it, such as "3-1042"
 * @param expiresAt null if it does not expire
 * @param indexes its entries in secondary indexes; not set by {@link Table#get}
 * @param mapper for {@link #as}
 */
public record Item(String key, String partitionKey, byte[] data, String contentType, String version,
        Instant expiresAt, Map<String, Object> indexes, Mapper mapper) {
    /** Makes an item with the default mapper, for example in a test. */
    public Item(String key, String partitionKey, byte[] data, String contentType, String version,
            Instant expiresAt, Map<String, Object> indexes) {
        this(key, partitionKey, data, contentType, version, expiresAt, indexes, Mapper.DEFAULT);
    }

    /**
     * Decodes the value according to its content type.
     *
     * @return a String, a byte[], or parsed {@link Json}
     */
    public Object value() {
        return data == null ? null : Values.decode(Values.withoutLongKey(this), contentType);
    }

    /**
     * Decodes a value that is a JSON object.
     *
     * @return a new, modifiable map
     */
    public Map<String, Object> map() {
        return Json.object(value());
    }

    /**
     * Decodes a JSON value with the mapper of its table. With the default one, a missing member is
     * null, or an empty Optional.
     *
     * @param <T> the type of the value
     * @param type a record, or any class that the mapper knows
     * @return the value; null if it was not requested
     * @throws KvsException INVALID_REQUEST if it does not fit. The message names the field
     */
    public <T> T as(Class<T> type) {
        if (data == null) {
            return null;
        }
        boolean isJson = Values.kindOf(contentType) == Values.Kind.JSON;
        if (!isJson && type.isInstance(value())) {
            return type.cast(value());
        }
        String place = "in the item '" + key + "', " + type.getSimpleName();
        return mapper.read(isJson ? text() : Json.write(text()), type, place);
    }

    Item withMapper(Mapper other) {
        return new Item(key, partitionKey, data, contentType, version, expiresAt, indexes, other);
    }

    /**
     * Decodes the value as UTF-8, for example to pass JSON to a mapper of your own.
     *
     * @return the text
     */
    public String text() {
        return data == null ? null : new String(Values.withoutLongKey(this), UTF_8);
    }

    static Item of(Map<String, Object> json, Mapper mapper) {
        String key = keyOr(json, "key", "key_base64", ""); // "copied" has none
        return of(json, key, keyOr(json, "partition_key", "partition_key_base64", key), mapper);
    }

    /** For a row from {@link Response} that lacks the keys. */
    static Item of(Map<String, Object> json, String key, String partitionKey, Mapper mapper) {
        byte[] data = (byte[]) json.get("data");
        String contentType = (String) json.getOrDefault("content_type", "");
        if (data == null && json.containsKey("json")) {
            data = Json.write(json.get("json")).getBytes(UTF_8);
            contentType = Values.JSON;
        } else if (data == null) {
            data = Values.getBytes(json, "value");
        }
        String version = (String) json.getOrDefault("version", "");
        Instant expiresAt = time(json.get("expires_at"));
        Map<String, Object> indexes = Json.object(json.getOrDefault("indexes", Map.of()));
        return new Item(key, partitionKey, data, contentType, version, expiresAt, indexes, mapper);
    }

    /** Converts ms, as a number or text. Returns null for null. */
    static Instant time(Object ms) {
        return ms == null ? null : Instant.ofEpochMilli(Long.parseLong(ms.toString()));
    }

    private static String keyOr(
            Map<String, Object> json, String name, String codedName, String fallback) {
        if (json.get(name) instanceof String text) {
            return text;
        }
        return json.containsKey(codedName) ? Values.keyOf(Values.getBytes(json, name)) : fallback;
    }
}
