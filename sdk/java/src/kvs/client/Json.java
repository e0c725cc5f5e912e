// SPDX-License-Identifier: MIT
package kvs.client;

import java.time.temporal.Temporal;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.regex.Pattern;

/**
 * JSON as Map, List, String, Boolean, null and numbers. Numbers are Long or Double if that is
 * exact, otherwise BigInteger or BigDecimal.
 */
public final class Json {
    private static final Pattern NUMBER =
            Pattern.compile("-?(?:0|[1-9]\\d*)(\\.\\d+)?([eE][+-]?\\d+)?");

    private Json() {}

    /**
     * Parses JSON.
     *
     * @param text one value
     * @return the value
     * @throws IllegalArgumentException if the text is invalid
     */
    public static Object read(String text) {
        return JsonReader.read(text);
    }

    /**
     * Converts a value to JSON. Also accepts records, arrays of objects, any Iterable and any
     * Number. Enums, UUIDs and local dates and times become text. Other times need {@link
     * Values#sortable}.
     *
     * @param value to convert
     * @return the text, without blanks
     */
    public static String write(Object value) {
        return write(value, Mapper.DEFAULT, true);
    }

    /** Like {@link #write}, for what will be stored. */
    static String writeData(Object value, Mapper mapper) {
        return write(value, mapper, false);
    }

    private static String write(Object value, Mapper mapper, boolean allowsOperators) {
        StringBuilder out = new StringBuilder(128);
        append(out, value, mapper, allowsOperators);
        return out.toString();
    }

    private static void append(
            StringBuilder out, Object value, Mapper mapper, boolean allowsOperators) {
        if (value instanceof String text) { // the usual classes come first, for speed
            quote(out, text);
        } else if (value instanceof Long || value instanceof Integer) {
            out.append(((Number) value).longValue());
        } else if (value instanceof Double number && Double.isFinite(number)) {
            out.append(number.doubleValue());
        } else if (value instanceof Map<?, ?> map) {
            appendMap(out, map, mapper, allowsOperators);
        } else if (value instanceof Iterable<?> list) {
            String separator = "";
            out.append('[');
            for (Object element : list) {
                append(out.append(separator), element, mapper, allowsOperators);
                separator = ",";
            }
            out.append(']');
        } else if (value instanceof Object[] array) {
            append(out, Arrays.asList(array), mapper, allowsOperators);
        } else if (isMapped(value, mapper)) {
            out.append(mapper.writeChecked(value));
        } else {
            appendScalar(out, value);
        }
    }

    /** Whether the mapper converts this value, and not this class. */
    static boolean isMapped(Object value, Mapper mapper) {
        boolean isContainer = value instanceof Map || value instanceof Iterable
                || value instanceof Object[] || value instanceof byte[];
        boolean isOwn = value == null || value instanceof Number || value instanceof Patch.Operator;
        return !isContainer && !isOwn && !isScalar(value) && mapper.takes(value);
    }

    private static void appendMap(
            StringBuilder out, Map<?, ?> map, Mapper mapper, boolean allowsOperators) {
        if (map instanceof Patch.Step && !allowsOperators) {
            throw KvsException.invalid("Patch.increment would be stored as data here: pass it to "
                    + "patch() as the whole patch, or in a List with the other steps of a JSON Patch");
        }
        int begin = out.append('{').length();
        map.forEach((name, member) -> {
            quote(out.length() > begin ? out.append(',') : out, String.valueOf(name));
            append(out.append(':'), member, mapper, allowsOperators);
        });
        out.append('}');
    }

    private static void appendScalar(StringBuilder out, Object value) {
        Values.refuseUnsortable(value);
        if (value instanceof Patch.Operator) {
            throw KvsException.invalid("an operator would be stored as data here: it must be the "
                    + "value of a member in the Map of patch(), and not within a List or another operator");
        }
        if (isText(value)) {
            quote(out, value.toString());
        } else if (value == null || isScalar(value)) {
            out.append(value);
        } else {
            Object what = value instanceof Number ? value : value.getClass().getTypeName();
            throw KvsException.invalid(what
                    + " cannot be stored as JSON: use a record, a Map, or an ObjectMapper"
                    + " of your own with Jackson.mapper(..)");
        }
    }

    private static boolean isText(Object value) {
        return value instanceof CharSequence || value instanceof Character || value instanceof Enum
                || value instanceof Temporal || value instanceof UUID;
    }

    /** Whether a value is stored as a string, a number or a boolean. */
    static boolean isScalar(Object value) {
        return isText(value) || value instanceof Boolean
                || value instanceof Number && NUMBER.matcher(value.toString()).matches();
    }

    @SuppressWarnings("unchecked")
    static Map<String, Object> object(Object json) {
        return (Map<String, Object>) json;
    }

    /** Returns a list of objects. */
    @SuppressWarnings("unchecked")
    static List<Map<String, Object>> list(Object json) {
        return (List<Map<String, Object>>) json;
    }

    private static void quote(StringBuilder out, String text) {
        int plain = 0;
        out.append('"');
        for (int i = 0; i < text.length(); i++) {
            char c = text.charAt(i);
            if (c < ' ' || c == '"' || c == '\\') {
                out.append(text, plain, i).append('\\');
                plain = i;
            }
            if (c < ' ') {
                out.append('u').append(HexFormat.of().toHexDigits(c));
                plain++;
            }
        }
        out.append(text.substring(plain)).append('"');
    }
}
