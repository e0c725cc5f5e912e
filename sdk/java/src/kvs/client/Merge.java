// SPDX-License-Identifier: MIT
package kvs.client;

import java.math.BigDecimal;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Deque;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;

/**
 * Applies the changes of a mapped object to the document that it was read from.
 *
 * <p>There are three values, in the form of {@link JsonReader#readExact}: the stored one, the base,
 * which is what the mapper has made of it, and the new one. Whatever the new value has in common
 * with the base is taken from the stored one, which may have more members and more digits. See
 * "Updates" in sdk/client/protocol.md.
 */
final class Merge {
    private final boolean withDefaults;
    private boolean hasStrangers; // the new value has an object without an origin
    private boolean hasLost; // a stored part that hides something has no place in the new value

    private Merge(boolean withDefaults) {
        this.withDefaults = withDefaults;
    }

    /** Returns the JSON to store in place of {@code json}. */
    static String apply(Mapper mapper, String json, Object value) {
        Object stored = JsonReader.readExact(json);
        Object changed = JsonReader.readExact(mapper.writeChecked(value));
        Object base;
        try {
            base = JsonReader.readExact(mapper.write(mapper.read(json, value.getClass(), "")));
        } catch (RuntimeException ofAnotherType) {
            base = project(stored, changed);
        }
        String merged = new Merge(false).whole(new Origin(stored, base), changed);
        try {
            mapper.check(merged, value);
        } catch (KvsException e) { // a default may differ each time, as a new id does
            merged = new Merge(true).whole(new Origin(stored, base), changed);
            mapper.check(merged, value);
        }
        return merged;
    }

    /** Returns those parts of a value that another one has, too. */
    private static Object project(Object stored, Object shape) {
        if (stored instanceof List<?> elements && shape instanceof List<?> some
                && !some.isEmpty()) {
            return elements.stream().map(element -> project(element, some.get(0))).toList();
        }
        if (!(stored instanceof Map && shape instanceof Map<?, ?> names)) {
            return stored;
        }
        Map<String, Object> members = new LinkedHashMap<>(Json.object(stored));
        members.keySet().retainAll(names.keySet());
        members.replaceAll((name, member) -> project(member, names.get(name)));
        return members;
    }

    /** A part of the base, with the stored part that it stands for. */
    private record Origin(Object stored, Object base) {
        /** Whether the stored part has members or digits that the base lacks. */
        boolean hides() {
            if (stored instanceof Map<?, ?> all && base instanceof Map<?, ?> read) {
                return all.keySet().stream().anyMatch(name
                        -> read.containsKey(name) ? member(name).hides() : all.get(name) != null);
            }
            if (stored instanceof BigDecimal exact && base instanceof BigDecimal rounded) {
                return exact.compareTo(rounded) != 0;
            }
            return elements().stream().anyMatch(Origin::hides);
        }

        Origin member(Object name) {
            return new Origin(Json.object(stored).get(name), Json.object(base).get(name));
        }

        /** A set may have another order than its array, so equal elements are paired first. */
        List<Origin> elements() {
            if (!(stored instanceof List<?> all && base instanceof List<?> read)) {
                return List.of();
            }
            Map<Integer, Origin> pairs = new TreeMap<>();
            Map<Object, Deque<Integer>> places = new HashMap<>();
            for (int at = 0; at < read.size(); at++) {
                if (at < all.size() && Objects.equals(all.get(at), read.get(at))) {
                    pairs.put(at, new Origin(all.get(at), read.get(at)));
                } else {
                    places.computeIfAbsent(read.get(at), any -> new ArrayDeque<>()).add(at);
                }
            }
            List<Object> unpaired = new ArrayList<>();
            List<Integer> inPlace = List.copyOf(pairs.keySet());
            for (int at = 0; at < all.size(); at++) {
                if (Collections.binarySearch(inPlace, at) >= 0) {
                    continue;
                }
                Integer equal = places.getOrDefault(all.get(at), new ArrayDeque<>()).poll();
                if (equal == null) {
                    unpaired.add(all.get(at));
                } else {
                    pairs.put(equal, new Origin(all.get(at), read.get(equal)));
                }
            }
            for (int at = 0, next = 0; at < read.size() && next < unpaired.size(); at++) {
                if (!pairs.containsKey(at)) {
                    pairs.put(at, new Origin(unpaired.get(next++), read.get(at)));
                }
            }
            return List.copyOf(pairs.values());
        }
    }

    private String whole(Origin root, Object changed) {
        Object merged = value(changed, root);
        if (hasStrangers && hasLost) {
            throw unsure("an element of a list or map was changed, moved or replaced");
        }
        return Json.write(merged);
    }

    private static KvsException unsure(String what) {
        return KvsException.invalid("the item has members or digits that its class lacks, and "
                + what + ", so the client cannot tell where they belong. Use patch, or change "
                + "item.map(), or drop those members with asPut()");
    }

    private static boolean isContainer(Object value) {
        return value instanceof Map || value instanceof List;
    }

    /** {@code origin} is null for a new part. */
    private Object value(Object part, Origin origin) {
        if (origin == null) {
            hasStrangers |= part instanceof Map;
            if (part instanceof List<?> elements) {
                elements.forEach(element -> value(element, null));
            }
            return part;
        }
        if (Objects.equals(origin.base, part) && !(withDefaults && isContainer(part))) {
            return origin.stored;
        }
        if (part instanceof Map && origin.base instanceof Map && origin.stored instanceof Map) {
            return members(Json.object(part), origin);
        }
        if (part instanceof List<?> all && origin.base instanceof List) {
            return elements(all, origin);
        }
        return part;
    }

    private void lose(Origin origin) {
        hasLost |= isContainer(origin.base) && origin.hides();
    }

    private Object members(Map<String, Object> changed, Origin origin) {
        Map<String, Object> base = Json.object(origin.base);
        Map<String, Object> merged = new LinkedHashMap<>(Json.object(origin.stored));
        for (String name : base.keySet()) {
            if (!changed.containsKey(name)) {
                lose(origin.member(name));
                merged.remove(name);
            }
        }
        changed.forEach((name, member) -> {
            boolean isRead = base.containsKey(name);
            boolean isStored = merged.containsKey(name);
            if (isStored || !isRead || withDefaults || !Objects.equals(base.get(name), member)) {
                merged.put(name, value(member, isRead && isStored ? origin.member(name) : null));
            }
        });
        return merged;
    }

    /** An element stands for an old one only if it is equal to it. */
    private Object elements(List<?> changed, Origin origin) {
        Map<Object, Deque<Origin>> free = new HashMap<>();
        for (Origin old : origin.elements()) {
            free.computeIfAbsent(old.base, any -> new ArrayDeque<>()).add(old);
        }
        Map<Object, Integer> counts = new HashMap<>();
        changed.forEach(element -> counts.merge(element, 1, Integer::sum));
        free.forEach((element, alike) -> {
            if (counts.getOrDefault(element, alike.size()) != alike.size()
                    && alike.stream().anyMatch(Origin::hides)
                    && alike.stream().map(Origin::stored).distinct().count() > 1) {
                throw unsure("several elements of a list look alike");
            }
        });
        List<Object> merged = new ArrayList<>();
        for (Object element : changed) {
            merged.add(value(element, free.containsKey(element) ? free.get(element).poll() : null));
        }
        free.values().forEach(left -> left.forEach(this::lose));
        return merged;
    }
}
