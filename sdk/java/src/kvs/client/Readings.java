// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.ArrayList;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;

/** The mapper of the item in an update. It remembers what the function has read from that item. */
final class Readings extends Mapper {
    /** {@code base} is the JSON of the result, and {@code places} are those of its objects. */
    record Reading(Class<?> type, String base, Map<Object, String> places) {}

    private final Mapper mapper;
    private final List<Reading> all = new ArrayList<>();

    private Readings(Mapper mapper) {
        this.mapper = mapper;
    }

    /** Returns the item to give to the function. {@code old} is null if there is none. */
    static Item watch(Item old) {
        boolean isJson = old != null && Values.kindOf(old.contentType()) == Values.Kind.JSON;
        return isJson ? old.withMapper(new Readings(old.mapper())) : old;
    }

    /** Returns the readings of the same class as this value. All containers count as one class. */
    synchronized List<Reading> like(Object value) {
        Class<?> type = value.getClass();
        return all.stream()
                .filter(one -> one.type == type || isContainer(one.type) && isContainer(type))
                .toList();
    }

    private static boolean isContainer(Class<?> type) {
        return type.isArray() || Iterable.class.isAssignableFrom(type)
                || Map.class.isAssignableFrom(type);
    }

    @Override
    synchronized<T> T read(String text, Class<T> type, String place) {
        T value = mapper.read(text, type, place);
        Map<Object, String> places = new IdentityHashMap<>();
        try {
            mapper.objectsOf(value).forEach((path, object) -> places.put(object, path));
            if (!places.isEmpty()) {
                all.add(new Reading(value.getClass(), mapper.write(value), places));
            }
        } catch (KvsException onlyForReading) {
            return value; // such an object cannot be a part of the new value
        }
        return value;
    }

    @Override
    boolean takes(Object value) {
        return mapper.takes(value);
    }

    @Override
    String write(Object value) {
        return mapper.write(value);
    }

    @Override
    Map<String, Object> objectsOf(Object value) {
        return mapper.objectsOf(value);
    }
}
