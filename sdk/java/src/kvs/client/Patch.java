// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** Makes patches for {@link Table#patch}. */
public final class Patch {
    private Patch() {}

    /** A step of a JSON Patch that this client has made. It is never data. */
    static final class Operator extends LinkedHashMap<String, Object> {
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
        Map<String, Object> step = new Operator();
        step.put("op", "increment");
        step.put("path", path);
        step.put("value", by);
        return List.of(step);
    }

    /** Returns a Map for a merge patch, or the List of the operations of a JSON Patch. */
    static Object check(Object patch) {
        if (patch instanceof Map) {
            return patch;
        }
        if (!(patch instanceof Iterable<?> given)) {
            throw KvsException.invalid("a patch must be a Map (JSON Merge Patch) or a List "
                    + "(JSON Patch). Json.read converts text");
        }
        List<Object> steps = new ArrayList<>();
        for (Object step : given) {
            if (step instanceof List<?> several) {
                steps.addAll(several);
            } else {
                steps.add(step);
            }
        }
        steps.replaceAll(step -> step instanceof Operator made ? new LinkedHashMap<>(made) : step);
        return steps;
    }
}
