// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.Predicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Defines, adds and drops secondary indexes. */
final class Indexes {
    private static final long FIRST_PAUSE_MS = 20; // between the checks of a new index; it doubles
    private static final long PAUSE_MS_MAX = 1000;
    // A quoted name may contain a colon, but a bracket follows it.
    private static final Pattern PATHS_AND_TYPES =
            Pattern.compile("(\\$.*):([\\w, ]*)", Pattern.DOTALL);

    private Indexes() {}

    /** Converts "PATH:TYPE" to an index of the API. */
    static Map<String, Object> define(Object name, String definition) {
        Map<String, Object> index = new LinkedHashMap<>();
        index.put("name", name);
        if (definition.startsWith("$")) {
            Matcher parts = PATHS_AND_TYPES.matcher(definition);
            boolean hasColon = parts.matches();
            if (hasColon && !parts.group(2).isEmpty()) {
                index.put("type", parts.group(2));
            }
            index.put("path", hasColon ? parts.group(1) : definition);
            return index;
        }
        String[] pathAndType = definition.split(":", 2);
        index.put("type", pathAndType.length == 2 ? pathAndType[1] : "string");
        if (!pathAndType[0].isEmpty()) {
            index.put("path", pathAndType[0]);
        }
        return index;
    }

    /** Returns the path of an index's items, below its table. */
    static String itemsPath(String index) {
        return "/indexes/" + Values.escape(Values.keyBytes(index)) + "/items";
    }

    static void add(Table table, String name, String definition) {
        Map<String, Object> index = define(name, definition);
        change(table, Map.of("add_indexes", List.of(index)), name, found -> isSame(index, found));
    }

    static void drop(Table table, String name) {
        change(table, Map.of("drop_indexes", List.of(name)), name, Objects::isNull);
    }

    static void waitUntilBuilt(Table table, String name) {
        String path = table.path() + itemsPath(name) + "?limit=1&values=false";
        long knownBy = table.deadline(); // storage servers learn of the index a little later
        for (long pause = FIRST_PAUSE_MS;; pause = Math.min(PAUSE_MS_MAX, pause * 2)) {
            Request request = new Request("GET", path);
            request.finalCode = "index_building";
            Reply reply = table.session.call(request, table.timeout);
            if (reply.isSuccess()) {
                return;
            }
            boolean isNew = reply.code().equals("index_not_found") && Clock.now() < knownBy;
            if (!reply.code().equals("index_building") && !isNew) {
                throw request.error(reply);
            }
            table.session.pool.sleep(pause);
        }
    }

    static boolean isSame(Map<String, Object> index, Map<String, Object> found) {
        if (found == null) {
            return false;
        }
        Object path = Objects.requireNonNullElse(found.get("path"), "");
        if (!path.equals(index.getOrDefault("path", ""))) {
            return false;
        }
        String type = String.valueOf(found.get("type"));
        return index.containsKey("type") ? type.equals(index.get("type"))
                                         : !type.contains("number");
    }

    /**
     * A refusal is no error if the table already is as it should be. That makes the request safe to
     * repeat. {@code isDone} gets the index with this name, or null.
     */
    private static void change(
            Table table, Object body, String name, Predicate<Map<String, Object>> isDone) {
        Request request = new Request("PATCH", table.path());
        request.setBody(Values.encode(body, null));
        request.isHarmlessTwice = true;
        Reply reply = table.session.call(request, table.timeout);
        // The description of the table may still be older than this refusal.
        if (reply.isSuccess() || reply.code().equals("index_not_found")) {
            return;
        }
        if (reply.status >= 400 && reply.status < 500) {
            Request read = new Request("GET", table.path());
            read.parser = response -> parseIndex(response, name);
            Reply found = table.session.call(read, table.timeout);
            if (found.isSuccess() && isDone.test(Json.object(found.value))) {
                return;
            }
        }
        throw request.error(reply);
    }

    private static Reply parseIndex(Reply reply, String name) {
        for (Map<String, Object> index : Json.list(reply.json().get("indexes"))) {
            if (name.equals(index.get("name"))) {
                reply.value = index;
            }
        }
        return reply;
    }
}
