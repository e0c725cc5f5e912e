// SPDX-License-Identifier: MIT
package kvs.client;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.temporal.Temporal;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.UUID;
import java.util.function.Consumer;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * JSON as Map, List, String, Boolean, null and numbers. Numbers are Long or Double if that is
 * exact, otherwise BigInteger or BigDecimal.
 */
public final class Json {
    private static final int DEPTH_MAX = 512;
    private static final int NUMBER_SIZE_MAX = 100_000; // parsing one takes quadratic time
    private static final Pattern NUMBER =
            Pattern.compile("-?(?:0|[1-9]\\d*)(\\.\\d+)?([eE][+-]?\\d+)?");

    private final String text;
    private int at;

    private Json(String text) {
        this.text = text;
    }

    /**
     * Parses JSON.
     *
     * @param text one value
     * @return the value
     * @throws IllegalArgumentException if the text is invalid
     */
    public static Object read(String text) {
        Json json = new Json(text);
        Object value = json.value(0);
        json.check(json.skip("") && json.at == text.length());
        return value;
    }

    /**
     * Converts a value to JSON. Also accepts arrays of objects, any Iterable and any Number.
     * Enums, UUIDs and local dates and times become text. Other times need {@link Values#sortable}.
     *
     * @param value to convert
     * @return the text, without blanks
     */
    public static String write(Object value) {
        return write(value, true);
    }

    /** Like {@link #write}, for what will be stored. */
    static String writeData(Object value) {
        return write(value, false);
    }

    private static String write(Object value, boolean allowsOperators) {
        if (value instanceof Patch.Operator && !allowsOperators) {
            throw KvsException.invalid("Patch.increment would be stored as data here: pass it to "
                    + "patch() as the whole patch, or in a List with the other steps of a JSON Patch");
        }
        Values.refuseUnsortable(value);
        if (value instanceof Map<?, ?> map) {
            StringJoiner members = new StringJoiner(",", "{", "}");
            map.forEach((name, member)
                                -> members.add(quote(name) + ":" + write(member, allowsOperators)));
            return members.toString();
        } else if (value instanceof Iterable<?> list) {
            StringJoiner elements = new StringJoiner(",", "[", "]");
            list.forEach(element -> elements.add(write(element, allowsOperators)));
            return elements.toString();
        } else if (value instanceof Object[] array) {
            return write(Arrays.asList(array), allowsOperators);
        } else if (value == null || isScalar(value)) {
            return isText(value) ? quote(value) : String.valueOf(value);
        }
        Object what = value instanceof Number ? value : value.getClass().getTypeName();
        throw KvsException.invalid(what + " cannot be stored as JSON: use a Map, or the output of"
                + " a JSON mapper with contentType(..)");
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

    private static String quote(Object value) {
        StringBuilder out = new StringBuilder("\"");
        for (char c : String.valueOf(value).toCharArray()) {
            if (c < ' ') {
                out.append("\\u").append(HexFormat.of().toHexDigits(c));
            } else if (c == '"' || c == '\\') {
                out.append('\\').append(c);
            } else {
                out.append(c);
            }
        }
        return out.append('"').toString();
    }

    private void check(boolean isValid) {
        if (!isValid) {
            throw new IllegalArgumentException("invalid JSON at character " + at);
        }
    }

    /**
     * Skips blanks and then the expected text. Returns false if something else follows the blanks.
     */
    private boolean skip(String expected) {
        while (at < text.length() && " \t\r\n".indexOf(text.charAt(at)) >= 0) {
            at++;
        }
        boolean isNext = text.startsWith(expected, at);
        at += isNext ? expected.length() : 0;
        return isNext;
    }

    private Object value(int depth) {
        check(depth < DEPTH_MAX);
        if (skip("{")) {
            return readAll(new LinkedHashMap<>(), "}", map -> readMember(map, depth + 1));
        }
        if (skip("[")) {
            return readAll(new ArrayList<>(), "]", list -> list.add(value(depth + 1)));
        }
        if (skip("\"")) {
            return string();
        }
        if (skip("true")) {
            return true;
        }
        if (skip("false")) {
            return false;
        }
        return skip("null") ? null : number();
    }

    /** Reads the members of an object or the elements of an array, up to its end. */
    private <T> T readAll(T into, String end, Consumer<T> read) {
        if (!skip(end)) {
            do {
                read.accept(into);
            } while (skip(","));
            check(skip(end));
        }
        return into;
    }

    private void readMember(Map<Object, Object> map, int depth) {
        check(skip("\""));
        String name = string();
        check(skip(":"));
        map.put(name, value(depth));
    }

    /** Reads a string after its first quote. */
    private String string() {
        StringBuilder out = new StringBuilder();
        for (char c = take(); c != '"'; c = take()) {
            out.append(c == '\\' ? escaped() : c);
        }
        return out.toString();
    }

    private char take() {
        check(at < text.length() && text.charAt(at) >= ' ');
        return text.charAt(at++);
    }

    /** Reads what follows a backslash. */
    private char escaped() {
        char c = take();
        int which = "bfnrt\"\\/u".indexOf(c);
        check(which >= 0);
        return c != 'u' ? "\b\f\n\r\t\"\\/".charAt(which)
                        : (char) HexFormat.fromHexDigits("" + take() + take() + take() + take());
    }

    private Number number() {
        Matcher digits = NUMBER.matcher(text).region(at, text.length());
        check(digits.lookingAt());
        if (digits.end() - at > NUMBER_SIZE_MAX) {
            throw new IllegalArgumentException("the number at character " + at + " is too long");
        }
        at = digits.end();
        BigDecimal exact = new BigDecimal(digits.group());
        if (digits.group(1) == null && digits.group(2) == null) {
            BigInteger whole = exact.toBigInteger();
            return whole.bitLength() < Long.SIZE ? (Number) whole.longValue() : whole;
        }
        double near = exact.doubleValue();
        boolean same = Double.isFinite(near) && exact.compareTo(BigDecimal.valueOf(near)) == 0;
        return same ? (Number) near : exact;
    }
}
