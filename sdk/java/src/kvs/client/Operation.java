// SPDX-License-Identifier: MIT
package kvs.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static kvs.client.Json.object;

import java.util.*;

/** An operation on an item, on its own or in a batch. */
final class Operation {
    private static final Map<String, String> OPTIONS = Map.of("get", "partition_key", "await",
            "version timeout partition_key", "update", "ttl partition_key indexes content_type",
            "put", "ttl if_absent if_version partition_key indexes content_type", "delete",
            "if_version partition_key", "touch", "ttl partition_key", "add", "ttl partition_key");

    final String kind;
    final String key;
    final byte[] place; // partition key
    final String idempotencyKey; // or null
    final Map<String, Object> options;
    final Values.Encoded value; // of a put
    byte[] line; // the operation in the body of a batch
    Object result; // or the exception it failed with

    /** `value`: of a put, or what to add. `also`: further options that are possible. */
    Operation(String kind, String key, Object value, Option[] more, String also) {
        this.kind = kind;
        this.key = key;
        options = Option.of(kind, more, OPTIONS.get(kind) + also);
        idempotencyKey = (String) options.remove("idempotency_key");
        place = Values.keyBytes(options.getOrDefault("partition_key", key));
        this.value = kind.equals("put") ? Values.encode(value, options.get("content_type")) : null;
        if (kind.equals("add")) {
            options.put("by", value);
        }
    }

    /** Sets `line`. */
    Operation encode() {
        Map<String, Object> o = new HashMap<>(options);
        o.put("op", kind);
        Values.put(o, "key", Values.keyBytes(key));
        if (options.containsKey("partition_key")) {
            Values.put(o, "partition_key", place);
        }
        if (value != null) {
            Values.put(o, "value", value.data());
            o.put("content_type", value.contentType());
        }
        line = (Json.write(o) + "\n").getBytes(UTF_8);
        return this;
    }

    /** Reads the result from a line of the response. */
    void read(Reply reply, boolean doubt, String idempotencyKey) {
        Map<String, Object> line = object(reply.value);
        boolean isMissing = reply.code().equals("not_found") && !kind.equals("put");
        boolean isFailed = reply.status >= 400 && !isMissing;
        result = isFailed
                ? reply.error(kind + " " + key, !kind.equals("get"), doubt, idempotencyKey)
                : switch (kind) {
                    case "get" -> Optional.ofNullable(object(line.get("item"))).map(Item::of);
                    case "add" -> Long.valueOf((String) line.get("value"));
                    case "put" -> reply.version();
                    default -> !isMissing;
                };
    }
}
