// SPDX-License-Identifier: MIT
package kvs.client;

import java.math.BigDecimal;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Deque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.function.Function;
import java.util.stream.IntStream;
import kvs.client.Readings.Reading;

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
    private final Map<Object, Origin>
            known; // the parts of the new value that the function has read
    private final Set<Origin> present; // their origins
    private final Set<Origin> used = new HashSet<>();
    private boolean hasStrangers; // the new value has an object without an origin

    private Merge(Map<Object, Origin> known, boolean withDefaults) {
        this.known = known;
        this.present = new HashSet<>(known.values());
        this.withDefaults = withDefaults;
    }

    /** Whether the mapper converts this value, or a part of it. */
    static boolean hasMapped(Object value, Mapper mapper) {
        return Json.isMapped(value, mapper)
                || partsOf(value).values().stream().anyMatch(part -> hasMapped(part, mapper));
    }

    /** Returns the JSON to store in place of {@code json}. */
    static String apply(Mapper mapper, String json, Readings readings, Object value) {
        Object stored = JsonReader.readExact(json);
        Object changed = JsonReader.readExact(Json.writeData(value, mapper));
        List<Reading> alike = readings.like(value);
        Origin root = new Origin(stored,
                alike.isEmpty() ? baseOf(mapper, stored, value)
                                : JsonReader.readExact(alike.get(0).base()));
        Map<Object, Origin> known = new IdentityHashMap<>();
        Map<String, Object> objects = new HashMap<>();
        findObjects(mapper, value, "", objects);
        Map<String, Origin> origins = new HashMap<>();
        root.index("", origins);
        for (Reading reading : alike) {
            if (reading.base().equals(alike.get(0).base())) {
                recognize(changed, "",
                        path -> origins.get(reading.places().get(objects.get(path))), known);
            }
        }
        String merged = new Merge(known, false).whole(root, changed);
        try {
            check(mapper, merged, value);
        } catch (KvsException e) { // a default may differ each time, as a new id does
            merged = new Merge(known, true).whole(root, changed);
            check(mapper, merged, value);
        }
        return merged;
    }

    private static void check(Mapper mapper, String json, Object value) {
        if (Json.isMapped(value, mapper)) {
            mapper.check(json, value);
        } else if (hasMapped(value, mapper)) {
            Map<String, Object> stored = partsOf(JsonReader.readExact(json));
            partsOf(value).forEach(
                    (name, part) -> check(mapper, Json.write(stored.get(name)), part));
        }
    }

    private static void findObjects(
            Mapper mapper, Object value, String path, Map<String, Object> found) {
        if (Json.isMapped(value, mapper)) {
            mapper.objectsOf(value).forEach((within, object) -> found.put(path + within, object));
        }
        partsOf(value).forEach((name, part) -> findObjects(mapper, part, below(path, name), found));
    }

    private static void recognize(Object plain, String path, Function<String, Origin> originAt,
            Map<Object, Origin> known) {
        Origin origin = plain instanceof Map ? originAt.apply(path) : null;
        if (origin != null) {
            known.put(plain, origin);
        }
        partsOf(plain).forEach((name, part) -> recognize(part, below(path, name), originAt, known));
    }

    /** Returns the members or the elements of a container, by name or by place. */
    static Map<String, Object> partsOf(Object value) {
        Map<String, Object> parts = new LinkedHashMap<>();
        if (value instanceof Map<?, ?> members) {
            members.forEach((name, member) -> parts.put(String.valueOf(name), member));
        } else if (value instanceof Collection<?> elements) {
            elements.forEach(element -> parts.put(String.valueOf(parts.size()), element));
        }
        return value instanceof Object[] array ? partsOf(Arrays.asList(array)) : parts;
    }

    /** Extends a JSON Pointer. */
    static String below(String path, String name) {
        return path + "/" + name.replace("~", "~0").replace("/", "~1");
    }

    /** Returns the base for a function that has not read the item as it has written it. */
    private static Object baseOf(Mapper mapper, Object stored, Object value) {
        if (Json.isMapped(value, mapper)) {
            try {
                return JsonReader.readExact(
                        mapper.write(mapper.read(Json.write(stored), value.getClass(), "")));
            } catch (RuntimeException ofAnotherType) {
                return project(stored, JsonReader.readExact(mapper.write(value)));
            }
        }
        Map<String, Object> parts = partsOf(value);
        if (stored instanceof Map && value instanceof Map) {
            Map<String, Object> members = partsOf(stored);
            members.replaceAll((name, member) -> baseOf(mapper, member, parts.get(name)));
            return members;
        }
        // A map among the elements has its undeclared members itself.
        if (stored instanceof List<?> all
                && parts.values().stream().allMatch(part -> hasMapped(part, mapper))) {
            return all.stream().map(element -> baseOf(mapper, element, parts.get("0"))).toList();
        }
        return stored;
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
    private static final class Origin {
        final Object stored;
        final Object base;
        final Map<String, Origin> parts = new LinkedHashMap<>(); // by name, or by place in the base
        boolean hides; // the stored part has members or digits that the base lacks
        boolean isUnclear; // it is a list, and they cannot be assigned to the elements of the base

        Origin(Object stored, Object base) {
            this.stored = stored;
            this.base = base;
            if (stored instanceof Map && base instanceof Map<?, ?> read) {
                Json.object(stored).forEach((name, member) -> {
                    if (read.containsKey(name)) {
                        parts.put(name, new Origin(member, read.get(name)));
                    } else {
                        hides |= member != null;
                    }
                });
            } else if (stored instanceof List<?> all && base instanceof List<?> read) {
                pairElements(all, read);
            } else if (stored instanceof BigDecimal exact && base instanceof BigDecimal rounded) {
                hides = exact.compareTo(rounded) != 0;
            }
            hides |= isUnclear || parts.values().stream().anyMatch(part -> part.hides);
        }

        /** Elements that hide nothing need no certain partner. */
        private void pairElements(List<?> all, List<?> read) {
            Map<Integer, Integer> pairs = Pairing.of(all, read);
            int[] olds = placesExcept(all, new HashSet<>(pairs.values()));
            int[] reads = placesExcept(read, pairs.keySet());
            Origin[] found = new Origin[read.size()];
            pairs.forEach((at, old) -> found[at] = new Origin(all.get(old), read.get(at)));
            for (int i = 0; i < olds.length && reads.length > 0; i++) {
                int at = reads[i % reads.length];
                Origin guess = new Origin(all.get(olds[i]), read.get(at));
                isUnclear |= guess.hides;
                found[at] = Objects.requireNonNullElse(found[at], guess);
            }
            for (int at = 0; at < found.length && !isUnclear; at++) {
                if (found[at] != null) {
                    parts.put(String.valueOf(at), found[at]);
                }
            }
        }

        private static int[] placesExcept(List<?> list, Set<Integer> taken) {
            return IntStream.range(0, list.size()).filter(at -> !taken.contains(at)).toArray();
        }

        void index(String path, Map<String, Origin> origins) {
            origins.put(path, this);
            parts.forEach((name, part) -> part.index(below(path, name), origins));
        }
    }

    private String whole(Origin root, Object changed) {
        Object merged = value(changed, root);
        if (hasStrangers && hasLost(root)) {
            throw unsure("an element of a list or map was changed or replaced");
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

    private boolean hasLost(Origin origin) {
        if (!used.contains(origin)) {
            return origin.hides && isContainer(origin.base);
        }
        return origin.parts.values().stream().anyMatch(this::hasLost);
    }

    private void useAll(Origin origin) {
        used.add(origin);
        origin.parts.values().forEach(this::useAll);
    }

    /** Whether a part has an object that the function has read from another place. */
    private boolean hasMoved(Object part, Origin here) {
        if (known.getOrDefault(part, here) != here) {
            return true;
        }
        return partsOf(part).entrySet().stream().anyMatch(one
                -> hasMoved(one.getValue(), here == null ? null : here.parts.get(one.getKey())));
    }

    /** {@code here} is what was stored in the place of this part, or null. */
    private Object value(Object part, Origin here) {
        Origin origin = known.getOrDefault(part, here);
        if (part instanceof Map && !known.containsKey(part) && present.contains(here)
                && here.hides) {
            throw unsure("an object was moved, and a new one has taken its place");
        }
        if (origin == null) {
            hasStrangers |= part instanceof Map;
            return fresh(part);
        }
        boolean isSame = Objects.equals(origin.base, part) && !hasMoved(part, origin);
        if (isSame && !(withDefaults && isContainer(part))) {
            useAll(origin);
            return origin.stored;
        }
        used.add(origin);
        if (part instanceof Map && origin.base instanceof Map && origin.stored instanceof Map) {
            return members(Json.object(part), origin);
        }
        if (part instanceof List<?> all && origin.base instanceof List) {
            return elements(all, origin);
        }
        useAll(origin); // it was replaced on purpose
        return fresh(part);
    }

    /** A new container may hold objects that were moved into it. */
    private Object fresh(Object part) {
        Map<String, Object> parts = partsOf(part);
        parts.replaceAll((name, within) -> value(within, null));
        if (part instanceof List) {
            return new ArrayList<>(parts.values());
        }
        return part instanceof Map ? parts : part;
    }

    private Object members(Map<String, Object> changed, Origin origin) {
        Map<String, Object> base = Json.object(origin.base);
        Map<String, Object> merged = partsOf(origin.stored);
        merged.keySet().removeIf(name -> base.containsKey(name) && !changed.containsKey(name));
        changed.forEach((name, member) -> {
            boolean isDefault = base.containsKey(name) && !merged.containsKey(name);
            if (!isDefault || withDefaults || !Objects.equals(base.get(name), member)) {
                merged.put(name, value(member, origin.parts.get(name)));
            }
        });
        return merged;
    }

    /** An element is the same object as an old one, or else equal to one. */
    private Object elements(List<?> changed, Origin origin) {
        if (origin.isUnclear && !changed.isEmpty()) {
            if (changed.equals(origin.base)) {
                return origin.stored;
            }
            throw unsure("the class reorders or changes the elements of a list");
        }
        Map<Object, Deque<Origin>> free = new HashMap<>();
        for (Origin old : origin.parts.values()) {
            if (!present.contains(old)) {
                free.computeIfAbsent(old.base, any -> new ArrayDeque<>()).add(old);
            }
        }
        Map<Object, Integer> counts = new HashMap<>();
        changed.stream()
                .filter(element -> !known.containsKey(element))
                .forEach(element -> counts.merge(element, 1, Integer::sum));
        free.forEach((element, alike) -> {
            if (counts.getOrDefault(element, alike.size()) != alike.size()
                    && alike.stream().anyMatch(old -> old.hides)
                    && alike.stream().map(old -> old.stored).distinct().count() > 1) {
                throw unsure("several elements of a list look alike");
            }
        });
        List<Object> merged = new ArrayList<>();
        for (Object element : changed) {
            boolean isEqual = !known.containsKey(element) && free.containsKey(element);
            merged.add(value(element, isEqual ? free.get(element).poll() : null));
        }
        return merged;
    }
}
