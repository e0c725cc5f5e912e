// SPDX-License-Identifier: MIT
package kvs.client;

import java.math.BigDecimal;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Compares the settings that a program asks for with those of a table. */
final class TableSettings {
    // Operators change these as a table grows, and its items behave the same.
    private static final Set<String> PLACEMENT =
            Set.of("partitions", "replication_factor", "min_in_sync_replicas");
    // What a setting is if the description of a table leaves it out.
    private static final Map<String, Object> UNSAID =
            Map.of("when_full", "refuse", "durability", "always", "slots", "off", "packing",
                    "blocks", "split_above_bytes", "16MiB", "keep_previous", false);
    private static final Pattern AMOUNT = Pattern.compile("(\\d+(?:\\.\\d+)?) ?([A-Za-z]+)");
    private static final Map<String, Long> UNITS =
            Map.of("ms", 1L, "s", 1000L, "m", 60_000L, "h", 3_600_000L, "d", 86_400_000L, "B", 1L,
                    "KiB", 1L << 10, "MiB", 1L << 20, "GiB", 1L << 30, "TiB", 1L << 40);

    private TableSettings() {}

    /** Returns the first setting that the table does not have, or null. */
    static String findDifference(Map<String, Object> wanted, Map<String, Object> table) {
        for (String name : wanted.keySet()) {
            Object value = wanted.get(name);
            Object found = table.getOrDefault(name, UNSAID.get(name));
            if (name.equals("indexes") && value instanceof List) {
                if (!Json.list(value).stream().allMatch(index -> hasIndex(table, index))) {
                    return name;
                }
            } else if (!PLACEMENT.contains(name) && !normal(value).equals(normal(found))) {
                return name;
            }
        }
        return null;
    }

    private static boolean hasIndex(Map<String, Object> table, Map<String, Object> index) {
        return Json.list(table.get("indexes"))
                .stream()
                .anyMatch(found
                        -> found.get("name").equals(index.get("name"))
                                && Indexes.isSame(index, found));
    }

    /** Returns text in which durations and sizes are plain numbers. */
    private static String normal(Object value) {
        String text = Objects.toString(value, "none");
        Matcher amount = AMOUNT.matcher(text);
        if (amount.matches() && UNITS.containsKey(amount.group(2))) {
            BigDecimal unit = BigDecimal.valueOf(UNITS.get(amount.group(2)));
            return new BigDecimal(amount.group(1)).multiply(unit).toBigInteger().toString();
        }
        return text.equals("none") ? "0" : text;
    }
}
