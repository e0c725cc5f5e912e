// SPDX-License-Identifier: MIT
package kvs.client;

import java.time.Instant;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import kvs.client.Operation.Kind;

/** Carries over what an item has besides its value; see {@link Table#update}. */
final class Update {
    private Update() {}

    /** Returns a put that succeeds only if the item is still {@code old}; null stands for none. */
    static Operation replacing(
            Item old, String key, Object value, Options options, long tableTtlMs) {
        if (old == null) {
            options.ifAbsent = true;
            return Operation.put(key, value, options);
        }
        options.ifVersion = old.version();
        if (options.asPut) {
            return Operation.put(key, value, options);
        }
        if (value instanceof Record) {
            value = Records.write(value, old.plain());
        }
        Operation put = new Operation(Kind.PUT, key, options);
        put.value = options.contentType == null ? encodeLike(old, value)
                                                : Values.encode(value, options.contentType);
        if (!old.indexes().isEmpty()) {
            Map<String, Object> indexes = new LinkedHashMap<>(old.indexes());
            indexes.putAll(Objects.requireNonNullElse(options.indexes, Map.of()));
            options.indexes = indexes;
            put.replacedVersion = old.version();
        }
        if (options.ttl == null) {
            inheritDeadline(put, old.expiresAt(), tableTtlMs);
        }
        return put;
    }

    private static void inheritDeadline(Operation put, Instant expiresAt, long tableTtlMs) {
        if (expiresAt == null) {
            put.options.ttl = "none";
        } else if (tableTtlMs == 0 || expiresAt.isAfter(Instant.now().plusMillis(tableTtlMs))) {
            put.expiresAt = expiresAt.toEpochMilli();
        }
    }

    /** Keeps the content type if it suits the new value. */
    private static Values.Encoded encodeLike(Item old, Object value) {
        if (Values.withoutLongKey(old) != old.data() && !(value instanceof byte[])) {
            throw KvsException.invalid(
                    "a document with a long key can be changed only with Redis commands");
        }
        Values.Kind kind = Values.kindOf(old.contentType());
        boolean wasJsonText = kind == Values.Kind.JSON && old.text().startsWith("\"");
        if (wasJsonText && value instanceof CharSequence) {
            return Values.encode(Json.write(value), old.contentType());
        }
        Values.Encoded encoded = Values.encode(value, null);
        boolean suits = Values.kindOf(encoded.contentType()) == kind;
        return suits ? new Values.Encoded(encoded.data(), old.contentType()) : encoded;
    }
}
