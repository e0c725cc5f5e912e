// SPDX-License-Identifier: MIT
package kvs.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Base64;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import kvs.client.Operation.Kind;

/**
 * A list, query, count or sum as an operation of a transaction. Like an item, its result has a
 * version, so a function checks it like a get. Its key has no meaning.
 */
final class Question extends Operation {
    /** The page is its part of the response. */
    record Result(String version, Map<String, Object> page) {}

    private static final String NO_VERSION = "0".repeat(32);

    private final Map<String, Object> members;
    private final String ifVersion;

    /** The parameters are those of a page. Each has a list of values, as bytes. */
    static Question of(Map<String, List<byte[]>> parameters, byte[] partitionKey) {
        Map<String, Object> members = new LinkedHashMap<>();
        parameters.forEach((name, values) -> {
            List<String> texts = values.stream().map(Base64.getEncoder()::encodeToString).toList();
            if (name.equals("eq") || name.equals("in")) {
                members.put(name + "_base64", texts);
            } else {
                Values.putBytes(members, name, values.get(0));
            }
        });
        return new Question(members, partitionKey, null);
    }

    private Question(Map<String, Object> members, byte[] partitionKey, String ifVersion) {
        super(Kind.QUERY, "query", new Options());
        options.partitionKey = partitionKey;
        this.members = members;
        this.ifVersion = ifVersion;
    }

    @Override
    Object name() {
        return members;
    }

    @Override
    byte[] routingKey() {
        return options.partitionKey;
    }

    @Override
    Operation withKind(Kind other, Option... more) {
        String version = Optional.ofNullable(other.parse(more).ifVersion).orElse(NO_VERSION);
        return new Question(members, options.partitionKey, other == Kind.CHECK ? version : null);
    }

    @Override
    byte[] line() {
        Map<String, Object> line = new LinkedHashMap<>(Map.of("op", "query"));
        line.put("table", table);
        line.putAll(members);
        if (ifVersion != null) {
            line.put("if_version", ifVersion);
        }
        return (Json.write(line) + "\n").getBytes(UTF_8);
    }

    @Override
    Object parseSuccess(Map<String, Object> response) {
        return new Result((String) response.get("version"), response);
    }

    @Override
    public String toString() {
        return "query";
    }
}
