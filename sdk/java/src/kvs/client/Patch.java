// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Makes patches for {@link Table#patch}. An operator stands for the new value of a member in a Map:
 * {@code Map.of("votes", increment(1), "since", ifMissing(NOW))}.
 */
public final class Patch {
    /** The time of the server, as text in UTC such as 2027-01-05T11:33:47.120Z. */
    public static final Operator NOW = new Operator("set", null);

    private Patch() {}

    /** What the server does with a member. It is never data. */
    public static final class Operator {
        private final String op;
        private final Object operand;

        private Operator(String op, Object operand) {
            this.op = op;
            this.operand = operand;
        }

        private Map<String, Object> stepAt(String path) {
            Map<String, Object> step = new LinkedHashMap<>();
            step.put("op", op);
            step.put("path", path);
            if (this == NOW || operand == NOW) {
                step.put("now", true);
            } else {
                step.put("value", operand);
            }
            return step;
        }
    }

    /** A step of a JSON Patch that this client has made. It is never data. */
    static final class Step extends LinkedHashMap<String, Object> {
        private static final long serialVersionUID = 1;
    }

    /**
     * Adds to a number. A missing member counts as 0.
     *
     * @param path a JSON Pointer, such as "/replies"
     * @param by the amount
     * @return a JSON Patch, which can also be an element of a longer one
     */
    public static List<Map<String, Object>> increment(String path, Number by) {
        Map<String, Object> step = new Step();
        step.putAll(increment(by).stepAt(path));
        return List.of(step);
    }

    /**
     * Adds to a number, exactly. A missing member counts as 0.
     *
     * @param by the amount
     * @return the operator
     */
    public static Operator increment(Number by) {
        return new Operator("increment", by);
    }

    /**
     * Replaces a member instead of merging into it.
     *
     * @param value to store; null is stored as null
     * @return the operator
     */
    public static Operator exactly(Object value) {
        return new Operator("set", value);
    }

    /**
     * Stores a value if the member is missing or null.
     *
     * @param value any value, or NOW
     * @return the operator
     */
    public static Operator ifMissing(Object value) {
        return new Operator("default", value);
    }

    /**
     * Keeps the lesser of the member and a value.
     *
     * @param value a number, text or NOW
     * @return the operator
     */
    public static Operator minimum(Object value) {
        return new Operator("min", value);
    }

    /**
     * Keeps the greater of the member and a value.
     *
     * @param value a number, text or NOW
     * @return the operator
     */
    public static Operator maximum(Object value) {
        return new Operator("max", value);
    }

    /**
     * Appends to an array. A missing one counts as empty.
     *
     * @param elements to append
     * @return the operator
     */
    public static Operator append(Object... elements) {
        return new Operator("append", Arrays.asList(elements));
    }

    /**
     * Appends the elements that an array does not have yet.
     *
     * @param elements to append
     * @return the operator
     */
    public static Operator union(Object... elements) {
        return new Operator("union", Arrays.asList(elements));
    }

    /**
     * Removes from an array all elements that equal one of these.
     *
     * @param elements to remove
     * @return the operator
     */
    public static Operator without(Object... elements) {
        return new Operator("without", Arrays.asList(elements));
    }

    /** Returns a Map for a merge patch, or the List of the operations of a JSON Patch. */
    static Object check(Object patch) {
        List<Object> steps = new ArrayList<>();
        if (patch instanceof Map<?, ?> merge) {
            Map<Object, Object> plain = divide(merge, "", steps);
            if (steps.isEmpty()) {
                return patch;
            }
            if (!plain.isEmpty()) {
                steps.add(0, new Operator("merge", plain).stepAt(""));
            }
            return steps;
        }
        if (!(patch instanceof Iterable<?> given)) {
            throw KvsException.invalid("a patch must be a Map (JSON Merge Patch) or a List "
                    + "(JSON Patch). Json.read converts text");
        }
        for (Object step : given) {
            if (step instanceof List<?> several) {
                steps.addAll(several);
            } else {
                steps.add(step);
            }
        }
        steps.replaceAll(step -> step instanceof Step made ? new LinkedHashMap<>(made) : step);
        return steps;
    }

    /** Returns the plain members of a merge patch, and adds a step for each operator. */
    private static Map<Object, Object> divide(Map<?, ?> merge, String parent, List<Object> steps) {
        Map<Object, Object> plain = new LinkedHashMap<>();
        merge.forEach((name, value) -> {
            String path = parent + "/" + String.valueOf(name).replace("~", "~0").replace("/", "~1");
            int count = steps.size();
            if (value instanceof Operator operator) {
                steps.add(operator.stepAt(path));
            } else if (value instanceof Map<?, ?> inner && !(value instanceof Step)) {
                Map<Object, Object> rest = divide(inner, path, steps);
                if (!rest.isEmpty() || steps.size() == count) { // an operator creates its parents
                    plain.put(name, rest);
                }
            } else {
                plain.put(name, value);
            }
        });
        return plain;
    }
}
