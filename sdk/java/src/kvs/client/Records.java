// SPDX-License-Identifier: MIT
package kvs.client;

import java.lang.reflect.Constructor;
import java.lang.reflect.InaccessibleObjectException;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.RecordComponent;
import java.lang.reflect.Type;
import java.lang.reflect.WildcardType;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.DateTimeException;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.LinkedList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Queue;
import java.util.Set;
import java.util.UUID;
import java.util.function.Function;

/**
 * Converts between records and plain values, which are those of {@link JsonReader#readExact}. A
 * {@code place} names a field in errors.
 */
final class Records {
    private static final Map<Class<?>, Function<String, Object>> FROM_TEXT = Map.of(String.class,
            text
            -> text,
            Instant.class, Instant::parse, LocalDate.class, LocalDate::parse, LocalTime.class,
            LocalTime::parse, LocalDateTime.class, LocalDateTime::parse, UUID.class,
            UUID::fromString);
    private static final Map<Class<?>, Function<BigDecimal, Object>> FROM_NUMBER = fromNumber();

    private record Shape(RecordComponent[] fields, Constructor<?> constructor) {}

    private static final ClassValue<Shape> SHAPES = new ClassValue<>() {
        @Override
        protected Shape computeValue(Class<?> type) {
            RecordComponent[] fields = type.getRecordComponents();
            try {
                var constructor = type.getDeclaredConstructor(Arrays.stream(fields)
                                                                      .map(RecordComponent::getType)
                                                                      .toArray(Class<?>[] ::new));
                constructor.setAccessible(true);
                Arrays.stream(fields).forEach(field -> field.getAccessor().setAccessible(true));
                return new Shape(fields, constructor);
            } catch (NoSuchMethodException | InaccessibleObjectException e) {
                throw KvsException.invalid(type.getName()
                        + " is not accessible: open its package to the module kvs.client");
            }
        }
    };

    private Records() {}

    private static Map<Class<?>, Function<BigDecimal, Object>> fromNumber() {
        Map<Class<?>, Function<BigDecimal, Object>> all = new HashMap<>();
        List.of(long.class, Long.class).forEach(type -> all.put(type, BigDecimal::longValueExact));
        List.of(int.class, Integer.class).forEach(type -> all.put(type, BigDecimal::intValueExact));
        List.of(short.class, Short.class).forEach(t -> all.put(t, BigDecimal::shortValueExact));
        List.of(byte.class, Byte.class).forEach(type -> all.put(type, BigDecimal::byteValueExact));
        List.of(double.class, Double.class).forEach(type -> all.put(type, BigDecimal::doubleValue));
        List.of(float.class, Float.class).forEach(type -> all.put(type, BigDecimal::floatValue));
        all.put(BigDecimal.class, number -> number);
        // A few characters can stand for a billion zeros.
        all.put(BigInteger.class, n -> Math.abs(n.scale()) > 1000 ? null : n.toBigIntegerExact());
        return all;
    }

    /** Returns a plain value as an object of this type. */
    static Object read(Type type, Object plain, String place) {
        Class<?> raw = classOf(type);
        if (raw == Optional.class) {
            return Optional.ofNullable(
                    plain == null ? null : read(argument(type, 0), plain, place));
        }
        if (plain == null && !raw.isPrimitive()) {
            return null;
        }
        Object value = plain instanceof Map || plain instanceof List
                ? readContainer(type, plain, place)
                : readScalar(raw, plain);
        if (value == null) {
            String found = Json.write(plain);
            throw KvsException.invalid(place + " must be " + raw.getSimpleName() + ", not "
                    + found.substring(0, Math.min(found.length(), 60)));
        }
        return value;
    }

    /** Returns null if it does not fit. */
    private static Object readScalar(Class<?> type, Object plain) {
        try {
            if (plain instanceof Number && FROM_NUMBER.containsKey(type)) {
                return FROM_NUMBER.get(type).apply(new BigDecimal(plain.toString()));
            }
            if (plain instanceof String text && FROM_TEXT.containsKey(type)) {
                return FROM_TEXT.get(type).apply(text);
            }
        } catch (ArithmeticException | DateTimeException | IllegalArgumentException e) {
            return null;
        }
        if (type.isEnum()) { // by the text that Json.write gives it
            return Arrays.stream(type.getEnumConstants())
                    .filter(constant -> constant.toString().equals(plain))
                    .findFirst()
                    .orElse(null);
        }
        boolean fits = type.isInstance(plain) || type == boolean.class && plain instanceof Boolean;
        return fits ? plain : null;
    }

    private static Object readContainer(Type type, Object plain, String place) {
        Class<?> raw = classOf(type);
        if (plain instanceof Map && raw.isRecord()) {
            return readRecord(raw, Json.object(plain), place);
        }
        if (plain instanceof Map && raw.isAssignableFrom(LinkedHashMap.class)) {
            Map<Object, Object> map = new LinkedHashMap<>();
            Json.object(plain).forEach((name, member) -> {
                String within = place + "[" + name + "]";
                map.put(read(argument(type, 0), name, within),
                        read(argument(type, 1), member, within));
            });
            return map;
        }
        if (!(plain instanceof List<?> elements)) {
            return null;
        }
        Collection<Object> all = raw == Set.class ? new LinkedHashSet<>() : new ArrayList<>();
        for (int i = 0; i < elements.size(); i++) {
            all.add(read(argument(type, 0), elements.get(i), place + "[" + i + "]"));
        }
        return raw.isInstance(all) ? all : null;
    }

    private static Object readRecord(Class<?> type, Map<String, Object> plain, String place) {
        Shape shape = SHAPES.get(type);
        Object[] values = new Object[shape.fields.length];
        for (int i = 0; i < values.length; i++) {
            String name = shape.fields[i].getName();
            values[i] = read(shape.fields[i].getGenericType(), plain.get(name), place + "." + name);
        }
        try {
            return shape.constructor.newInstance(values);
        } catch (ReflectiveOperationException e) {
            throw unwrap(e);
        }
    }

    private static RuntimeException unwrap(ReflectiveOperationException e) {
        return e instanceof InvocationTargetException
                        && e.getCause() instanceof RuntimeException own
                ? own
                : new IllegalStateException(e);
    }

    private static Class<?> classOf(Type type) {
        if (type instanceof ParameterizedType generic) {
            return classOf(generic.getRawType());
        }
        if (type instanceof WildcardType wildcard) {
            return classOf(wildcard.getUpperBounds()[0]);
        }
        return type instanceof Class<?> plain ? plain : Object.class;
    }

    private static Type argument(Type type, int index) {
        return type instanceof ParameterizedType generic ? generic.getActualTypeArguments()[index]
                                                         : Object.class;
    }

    /**
     * Returns what to store for a record, or for a part of one. From {@code old}, the plain value
     * that it replaces or null, it keeps all that the record cannot hold.
     */
    static Object write(Object value, Object old) {
        if (value instanceof Optional<?> optional) {
            return write(optional.orElse(null), old);
        }
        Map<String, Object> olds = old instanceof Map ? Json.object(old) : Map.of();
        if (value instanceof Record) {
            Map<String, Object> members = new LinkedHashMap<>(olds);
            for (RecordComponent field : SHAPES.get(value.getClass()).fields) {
                members.put(
                        field.getName(), write(fieldOf(value, field), olds.get(field.getName())));
            }
            return members;
        }
        if (value instanceof Map<?, ?> map && !(value instanceof Patch.Step)) {
            Map<Object, Object> members = new LinkedHashMap<>();
            map.forEach((name, member) -> members.put(name, write(member, olds.get("" + name))));
            return members;
        }
        if (value instanceof Collection<?> elements) {
            return writeList(
                    new ArrayList<>(elements), old instanceof List<?> list ? list : List.of());
        }
        if (value != null && old != null && value.equals(readScalar(value.getClass(), old))) {
            return old; // it may have more digits, or another form
        }
        return value instanceof Instant time ? Values.sortable(time) : value;
    }

    private static Object fieldOf(Object value, RecordComponent field) {
        try {
            return field.getAccessor().invoke(value);
        } catch (ReflectiveOperationException e) {
            throw unwrap(e);
        }
    }

    /**
     * A record replaces an old element that is equal to it. Any other element replaces that in its
     * place, if no record has, and if the length is the same.
     */
    private static List<Object> writeList(List<Object> elements, List<?> old) {
        Map<Object, Queue<Integer>> places = new HashMap<>();
        boolean hasRecords = !elements.isEmpty() && elements.get(0) instanceof Record;
        for (int i = 0; hasRecords && i < old.size(); i++) {
            try {
                Object element = read(elements.get(0).getClass(), old.get(i), "");
                places.computeIfAbsent(element, any -> new LinkedList<>()).add(i);
            } catch (KvsException ofAnotherType) {
                continue;
            }
        }
        Integer[] from = new Integer[elements.size()];
        boolean[] isUsed = new boolean[old.size()];
        for (int i = 0; i < from.length; i++) {
            from[i] =
                    places.containsKey(elements.get(i)) ? places.get(elements.get(i)).poll() : null;
            if (from[i] != null) {
                isUsed[from[i]] = true;
            }
        }
        for (int i = 0; i < from.length; i++) {
            if (from[i] == null && old.size() == from.length && !isUsed[i]) {
                from[i] = i;
            }
            elements.set(i, write(elements.get(i), from[i] == null ? null : old.get(from[i])));
        }
        return elements;
    }
}
