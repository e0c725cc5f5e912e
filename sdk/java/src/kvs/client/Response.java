// SPDX-License-Identifier: MIT
package kvs.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.function.Function;

/**
 * Parses responses with items; see "The lean form" in sdk/client/protocol.md. The result is the
 * same for JSON, NDJSON and the lean form: rows, which are maps. A row that has come with "size"
 * has its value in the member "data".
 */
final class Response {
    static final String LEAN = "application/vnd.kvs.lean";

    private Response() {}

    /** Returns a page of items or changes, or one with a count. */
    static Map<String, Object> page(Reply reply) {
        if (!reply.contentType().startsWith(LEAN)) {
            return reply.json();
        }
        return Json.object(lean(reply.body, line -> {
            Map<String, Object> page = Json.object(line);
            return page.getOrDefault("items", page.getOrDefault("changes", List.of()));
        }));
    }

    /** Returns the results of a batch or transaction with so many operations. */
    static List<Map<String, Object>> results(Reply reply, int count) {
        List<Map<String, Object>> rows = Json.list(reply.contentType().startsWith(LEAN)
                        ? lean(reply.body, line -> line)
                        : reply.text().lines().map(Json::read).toList());
        if (rows.size() != count) {
            throw new IllegalArgumentException(
                    rows.size() + " results for " + count + " operations");
        }
        return rows;
    }

    private static Object lean(byte[] body, Function<Object, Object> rowsOf) {
        int at = 0;
        while (body[at] != '\n') {
            at++;
        }
        String text = new String(body, 0, at++, UTF_8);
        // Sums keep their digits.
        Object line = text.startsWith("{\"count\"") ? JsonReader.readExact(text) : Json.read(text);
        for (Map<String, Object> row : Json.list(rowsOf.apply(line))) {
            Long size = (Long) row.get("size");
            if (size == null) {
                continue;
            }
            if (size < 0 || size > body.length - at) {
                throw new IllegalArgumentException(size + " is not the size of a value");
            }
            row.put("data", Arrays.copyOfRange(body, at, at + size.intValue()));
            row.putIfAbsent("content_type", Values.JSON);
            at += size.intValue();
        }
        if (at != body.length) {
            throw new IllegalArgumentException("the sizes do not match the values");
        }
        return line;
    }
}
