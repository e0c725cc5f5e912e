// SPDX-License-Identifier: MIT
package kvs.client;

import java.time.Instant;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import kvs.client.Operation.Kind;
import kvs.client.Options.Name;

/** Changes a value, and carries over all else that its item has; see {@link Table#update}. */
final class Update {
    private Update() {}

    static Options parse(Table table, Option[] given) {
        return table.place(Options.parse("update", given, Name.TTL, Name.PARTITION_KEY,
                Name.INDEXES, Name.CONTENT_TYPE, Name.AS_PUT));
    }

    /** Returns the write, without a condition. {@code old} is null if there is no item. */
    static Operation replacing(Table table, Item old, String key, Object value, Options options) {
        if (old == null || options.asPut) {
            return Operation.put(key, value, options);
        }
        Operation put = new Operation(Kind.PUT, key, options);
        put.value = encode(old, value, options);
        if (!old.indexes().isEmpty()) {
            inheritIndexes(put, old.indexes(), old.version());
        }
        if (options.ttl == null) {
            inheritDeadline(put, old.expiresAt(), table.session.map.layout(table.name).ttlMs());
        }
        return put;
    }

    /** Keeps what a put or touch of the same transaction has given the item. */
    static void follow(Operation put, Operation earlier, boolean hasOwnTtl) {
        if (put.options.asPut) {
            return;
        }
        if (earlier.options.indexes != null) {
            inheritIndexes(put, earlier.options.indexes, earlier.replacedVersion);
        }
        if (!hasOwnTtl) {
            put.options.ttl = earlier.options.ttl;
            put.expiresAt = earlier.expiresAt;
        }
    }

    private static void inheritIndexes(Operation put, Map<String, Object> old, String version) {
        Map<String, Object> indexes = new LinkedHashMap<>(old);
        indexes.putAll(Objects.requireNonNullElse(put.options.indexes, Map.of()));
        put.options.indexes = indexes;
        put.replacedVersion = version;
    }

    private static void inheritDeadline(Operation put, Instant expiresAt, long tableTtlMs) {
        if (expiresAt == null) {
            put.options.ttl = "none";
        } else if (tableTtlMs == 0 || expiresAt.isAfter(Instant.now().plusMillis(tableTtlMs))) {
            put.expiresAt = expiresAt.toEpochMilli();
        }
    }

    /** Keeps the content type if it suits the new value. */
    private static Values.Encoded encode(Item old, Object value, Options options) {
        if (Values.withoutLongKey(old) != old.data() && !(value instanceof byte[])) {
            throw KvsException.invalid(
                    "a document with a long key can be changed only with Redis commands");
        }
        Values.Kind kind = Values.kindOf(old.contentType());
        if (old.mapper() instanceof Readings readings && Merge.hasMapped(value, options.mapper)) {
            return Values.encode(Merge.apply(options.mapper, old.text(), readings, value),
                    Objects.requireNonNullElse(options.contentType, old.contentType()));
        }
        if (options.contentType != null) {
            return Values.encode(value, options.contentType, options.mapper);
        }
        boolean wasJsonText = kind == Values.Kind.JSON && old.text().startsWith("\"");
        if (wasJsonText && value instanceof CharSequence) {
            return Values.encode(Json.write(value), old.contentType());
        }
        Values.Encoded encoded = Values.encode(value, null, options.mapper);
        boolean suits = Values.kindOf(encoded.contentType()) == kind;
        return suits ? new Values.Encoded(encoded.data(), old.contentType()) : encoded;
    }
}
