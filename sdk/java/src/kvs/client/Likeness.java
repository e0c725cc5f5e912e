// SPDX-License-Identifier: MIT
package kvs.client;

import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.math.BigDecimal;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Iterator;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;

/**
 * Compares an object with what is read back. Unlike equals, this also works for arrays, and for
 * classes that have no equals of their own.
 */
final class Likeness {
    private final Set<Object> parents = Collections.newSetFromMap(new IdentityHashMap<>());

    /** Returns the place of the first difference, or null. */
    String difference(Object one, Object other, String place) {
        if (Objects.deepEquals(one, other)) {
            return null;
        }
        if (one == null || other == null) {
            return place;
        }
        if (!parents.add(one)) {
            return null; // a cycle
        }
        try {
            return compare(one, other, place);
        } finally {
            parents.remove(one);
        }
    }

    private String compare(Object one, Object other, String place) {
        if (one instanceof Number && Json.isScalar(one) && other instanceof Number) {
            // A field of the type Object does not say which class its number has.
            return decimal(one).compareTo(decimal(other)) == 0 ? null : place;
        }
        if (one instanceof Optional<?> a && other instanceof Optional<?> b) {
            return difference(a.orElse(null), b.orElse(null), place);
        }
        if (one instanceof Object[] a && other instanceof Object[] b) {
            return compareInOrder(Arrays.asList(a), Arrays.asList(b), place);
        }
        if (one instanceof Set<?> a && other instanceof Set<?> b) {
            return a.size() == b.size() && a.stream().allMatch(e -> hasLike(b, e)) ? null : place;
        }
        if (one instanceof Collection<?> a && other instanceof Collection<?> b) {
            return compareInOrder(a, b, place);
        }
        if (one instanceof Map<?, ?> a && other instanceof Map<?, ?> b) {
            return compareByKey(a, b, place);
        }
        Class<?> type = one.getClass();
        if (type != other.getClass() || type.isArray() || type.getName().startsWith("java.")) {
            return place;
        }
        return one instanceof Enum ? place : compareFields(type, one, other, place);
    }

    private static BigDecimal decimal(Object number) {
        return new BigDecimal(number.toString());
    }

    private boolean hasLike(Set<?> all, Object element) {
        return all.contains(element)
                || all.stream().anyMatch(other -> difference(element, other, "") == null);
    }

    private String compareInOrder(Collection<?> one, Collection<?> other, String place) {
        String found = one.size() == other.size() ? null : place;
        Iterator<?> a = one.iterator();
        Iterator<?> b = other.iterator();
        for (int at = 0; found == null && a.hasNext(); at++) {
            found = difference(a.next(), b.next(), place + "[" + at + "]");
        }
        return found;
    }

    private String compareByKey(Map<?, ?> one, Map<?, ?> other, String place) {
        String found = one.keySet().equals(other.keySet()) ? null : place;
        for (Iterator<?> keys = one.keySet().iterator(); found == null && keys.hasNext();) {
            Object key = keys.next();
            found = difference(one.get(key), other.get(key), place + "[" + key + "]");
        }
        return found;
    }

    private String compareFields(Class<?> type, Object one, Object other, String place) {
        for (Field field : type.getDeclaredFields()) {
            boolean isState = (field.getModifiers() & (Modifier.STATIC | Modifier.TRANSIENT)) == 0;
            if (!isState || !field.trySetAccessible()) {
                continue;
            }
            String within = place + "." + field.getName();
            String found = difference(valueOf(field, one), valueOf(field, other), within);
            if (found != null) {
                return found;
            }
        }
        Class<?> parent = type.getSuperclass();
        return parent == null ? null : compareFields(parent, one, other, place);
    }

    private static Object valueOf(Field field, Object holder) {
        try {
            return field.get(holder);
        } catch (IllegalAccessException e) {
            throw new AssertionError("the field was made accessible", e);
        }
    }
}
