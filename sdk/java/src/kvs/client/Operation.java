// SPDX-License-Identifier: MIT
package kvs.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import kvs.client.Options.Name;

/** An operation on an item, on its own or in a batch. */
sealed class Operation permits Question {
    /** What to do, and the options that are allowed for it. */
    enum Kind {
        GET(Name.PARTITION_KEY, Name.SELECT, Name.WHERE),
        PUT(Name.TTL, Name.IF_ABSENT, Name.IF_VERSION, Name.PARTITION_KEY, Name.INDEXES,
                Name.CONTENT_TYPE, Name.WHERE, Name.UPSERT),
        PATCH(Name.WHERE, Name.SELECT, Name.IF_VERSION, Name.TTL, Name.PARTITION_KEY, Name.UPSERT),
        DELETE(Name.IF_VERSION, Name.PARTITION_KEY, Name.WHERE),
        TOUCH(Name.TTL, Name.PARTITION_KEY, Name.WHERE),
        ADD(Name.TTL, Name.PARTITION_KEY, Name.WHERE),
        CHECK(Name.IF_VERSION, Name.IF_ABSENT, Name.IF_PRESENT, Name.WHERE, Name.PARTITION_KEY),
        QUERY;

        final String text = name().toLowerCase(Locale.ROOT);
        private final Name[] inBatch;
        private final Name[] alone;

        Kind(Name... allowed) {
            inBatch = allowed;
            alone = Arrays.copyOf(allowed, allowed.length + 1);
            alone[allowed.length] = Name.IDEMPOTENCY_KEY;
        }

        Options parse(Option[] given) {
            return Options.parse(text, given, inBatch);
        }

        /** For a write that is a call of its own, and may therefore have an idempotency key. */
        Options parseWithKey(Option[] given) {
            return Options.parse(text, given, alone);
        }
    }

    private static final int LINE_MAX = 16 << 20; // servers refuse a larger batch

    final Kind kind;
    final String key;
    final byte[] keyBytes;
    final Options options;
    String table; // in a transaction
    Values.Encoded value; // of a put
    Object patch; // see Patch.check
    Long by; // of an add
    Long expiresAt; // of an update, instead of a ttl
    String replacedVersion; // of an update: makes servers skip index entries that they compute
    Object result; // or the exception it failed with
    String writtenVersion; // of the item after a write in a batch
    private byte[] line;

    Operation(Kind kind, String key, Options options) {
        this.kind = kind;
        this.key = key;
        this.keyBytes = Values.keyBytes(key);
        this.options = options;
    }

    static Operation put(String key, Object value, Options options) {
        Operation operation = new Operation(Kind.PUT, key, options);
        operation.value = Values.encode(value, options.contentType, options.mapper);
        return operation;
    }

    static Operation patch(String key, Object patch, Options options) {
        Operation operation = new Operation(Kind.PATCH, key, options);
        operation.patch = Patch.check(patch);
        return operation;
    }

    static Operation add(String key, long by, Options options) {
        Operation operation = new Operation(Kind.ADD, key, options);
        operation.by = by;
        return operation;
    }

    byte[] routingKey() {
        return options.partitionKey == null ? keyBytes : options.partitionKey;
    }

    /** As an item has it. */
    String partitionKey() {
        return options.partitionKey == null ? key : Values.keyOf(options.partitionKey);
    }

    boolean onlyReads() {
        return kind == Kind.GET || kind == Kind.CHECK || kind == Kind.QUERY;
    }

    /** Returns what is equal for operations on the same item of a table. */
    Object name() {
        return List.of(ByteBuffer.wrap(routingKey()), ByteBuffer.wrap(keyBytes));
    }

    /** Returns another operation on the same item. */
    Operation withKind(Kind other, Option... more) {
        Options given = other.parse(more);
        given.partitionKey = options.partitionKey;
        return new Operation(other, key, given);
    }

    /** Whether the API has this operation only in batches. */
    boolean needsBatch() {
        return kind == Kind.TOUCH || kind == Kind.ADD || options.indexes != null
                || expiresAt != null;
    }

    /** Returns the body of a request for this put or patch alone. */
    Values.Encoded body() {
        if (patch == null) {
            return value;
        }
        boolean isMerge = patch instanceof Map;
        return Values.encode(patch,
                isMerge ? "application/merge-patch+json" : "application/json-patch+json",
                options.mapper);
    }

    /** Returns the operation as a line of a batch. */
    byte[] line() {
        if (line == null) {
            Map<String, Object> members = members();
            line = encode(members);
            // As text, a control character takes six bytes: a bitmap may fit only in base64.
            if (line.length > LINE_MAX && members.remove("value") != null) {
                Values.putBase64(members, "value", value.data());
                line = encode(members);
            }
        }
        return line;
    }

    private byte[] encode(Map<String, Object> members) {
        return (Json.writeData(members, options.mapper) + "\n").getBytes(UTF_8);
    }

    /**
     * Servers recognize a repeated batch by its bytes, so the members must have the same order in
     * every release. It depends on how the HashMap is created and filled.
     */
    private Map<String, Object> members() {
        Map<String, Object> given = new LinkedHashMap<>();
        for (Option option : options.given) {
            given.put(option.name(), null);
        }
        given.remove("idempotency_key");
        putIfSet(given, "by", by);
        Map<String, Object> members = new HashMap<>(given);
        members.put("op", kind.text);
        Values.putBytes(members, "key", keyBytes);
        if (options.partitionKey != null) {
            members.remove("partition_key");
            Values.putBytes(members, "partition_key", options.partitionKey);
        }
        if (value != null) {
            Values.putBytes(members, "value", value.data());
            members.put("content_type", value.contentType());
        }
        putIfSet(members, "ttl", options.ttl);
        putIfSet(members, "if_absent", options.ifAbsent ? true : null);
        putIfSet(members, "if_version", options.ifVersion);
        putIfSet(members, "indexes", options.indexes);
        putIfSet(members, "expires_at", expiresAt);
        putIfSet(members, "version", replacedVersion);
        putIfSet(members, "where", options.where);
        putIfSet(members, "select", options.select);
        putIfSet(members, patch instanceof Map ? "merge" : "patch", patch);
        putIfSet(members, "if_present", options.ifPresent ? true : null);
        putIfSet(members, "upsert", options.upsert ? true : null);
        putIfSet(members, "table", table);
        members.values().removeIf(Objects::isNull);
        return members;
    }

    private static void putIfSet(Map<String, Object> members, String name, Object value) {
        if (value != null) {
            members.put(name, value);
        }
    }

    /** Returns the result that a line of the response contains. */
    Object parseSuccess(Map<String, Object> response) {
        writtenVersion = (String) response.get("version");
        switch (kind) {
            case GET:
                Object item = response.containsKey("data") ? response : response.get("item");
                return Optional.of(Item.of(Json.object(item), key, partitionKey(), options.mapper));
            case PUT:
                return Objects.requireNonNull(writtenVersion, "it has no version");
            case PATCH:
                return Optional.of(Item.of(response, key, partitionKey(), options.mapper));
            case ADD:
                return Long.valueOf((String) response.get("value"));
            default:
                return true;
        }
    }

    @Override
    public String toString() {
        return kind.text + " " + key;
    }
}
