// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.Predicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Defines, adds and drops secondary indexes, and waits for new rules of a table. */
final class Indexes {
    private static final long FIRST_PAUSE_MS = 20; // between the checks of a new index; it doubles
    private static final long PAUSE_MS_MAX = 1000;
    // A quoted name may contain a colon, but a bracket follows it.
    private static final Pattern PATHS_AND_TYPES =
            Pattern.compile("(\\$.*):([\\w, ]*)", Pattern.DOTALL);

    private Indexes() {}

    /** Converts "PATH:TYPE" to an index of the API. */
    static Map<String, Object> define(Object name, String definition, Object unique) {
        Map<String, Object> index = new LinkedHashMap<>();
        index.put("name", name);
        if (unique != null) {
            index.put("unique", unique);
        }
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

    static void add(Table table, String name, String definition, String unique) {
        Map<String, Object> index = define(name, definition, unique);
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

    /**
     * Returns the settings once the stored items have been examined for a new rule, or throws the
     * reason why it was refused. A server may still describe the table as it was before the rule,
     * so a refusal that {@code former} has already counts only after a while, unless it shows that
     * the examination has ended. It may be null.
     */
    static Map<String, Object> waitUntilChecked(
            Table table, Predicate<Map<String, Object>> hasRule, Map<String, Object> former) {
        long knownBy = table.deadline();
        for (long pause = FIRST_PAUSE_MS;; pause = Math.min(PAUSE_MS_MAX, pause * 2)) {
            Request read = new Request("GET", table.path());
            read.parser = Indexes::parseSettings;
            Reply reply = table.session.call(read, table.timeout);
            if (!reply.isSuccess()) {
                throw read.error(reply);
            }
            Map<String, Object> settings = Json.object(reply.value);
            if (!settings.containsKey("unchecked_from")) {
                if (hasRule.test(settings)) {
                    return settings;
                }
                boolean isNew = former == null || !refusalsIn(settings).equals(refusalsIn(former))
                        || (!former.containsKey("unchecked_from") && !hasRule.test(former));
                if (isNew || Clock.now() >= knownBy) {
                    throw refusal(table, refusalsIn(settings));
                }
            }
            table.session.pool.sleep(pause);
        }
    }

    private static List<Map<String, Object>> refusalsIn(Map<String, Object> settings) {
        return Json.list(settings.getOrDefault("refused_indexes", List.of()));
    }

    private static KvsException refusal(Table table, List<Map<String, Object>> refusals) {
        Object reason = refusals.isEmpty() ? "the rule was removed"
                                           : refusals.get(refusals.size() - 1).get("reason");
        String message = "table " + table.name + ": " + reason;
        return new KvsException(KvsException.Reason.CONFLICT, message, "index_refused", null);
    }

    /** Returns the index with this name in the settings of a table, or null. */
    static Map<String, Object> find(Map<String, Object> settings, String name) {
        for (Map<String, Object> index : Json.list(settings.get("indexes"))) {
            if (name.equals(index.get("name"))) {
                return index;
            }
        }
        return null;
    }

    static boolean isSame(Map<String, Object> index, Map<String, Object> found) {
        if (found == null || !Objects.equals(found.get("unique"), index.get("unique"))) {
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
        reply.value = find(reply.json(), name);
        return reply;
    }

    private static Reply parseSettings(Reply reply) {
        reply.value = reply.json();
        return reply;
    }
}
