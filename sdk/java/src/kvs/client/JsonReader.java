// SPDX-License-Identifier: MIT
package kvs.client;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** Parses JSON; see {@link Json#read}. */
final class JsonReader {
    private static final int DEPTH_MAX = 512;
    private static final int NUMBER_SIZE_MAX = 100_000; // parsing one takes quadratic time
    /** A Long has so many digits exactly, and the text of a Double gives them back. */
    private static final int DIGITS_EXACT = 15;
    private static final double[] POWERS = {
            1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14};

    private final String text;
    private final boolean isExact;
    private int at;

    private JsonReader(String text, boolean isExact) {
        this.text = text;
        this.isExact = isExact;
    }

    static Object read(String text) {
        return new JsonReader(text, false).whole();
    }

    /** The same, but each number with a fraction or an exponent is a BigDecimal. */
    static Object readExact(String text) {
        return new JsonReader(text, true).whole();
    }

    private Object whole() {
        Object value = value(0);
        skipBlanks();
        check(at == text.length());
        return value;
    }

    private void check(boolean isValid) {
        if (!isValid) {
            throw new IllegalArgumentException("invalid JSON at character " + at);
        }
    }

    /** Returns 0 at the end of the text. */
    private char peek() {
        return at < text.length() ? text.charAt(at) : 0;
    }

    /** Returns the character after them. */
    private char skipBlanks() {
        char c = peek();
        while (c == ' ' || c == '\n' || c == '\t' || c == '\r') {
            at++;
            c = peek();
        }
        return c;
    }

    /** Skips blanks and then the expected character. Returns false if another one follows. */
    private boolean skip(char expected) {
        if (skipBlanks() != expected) {
            return false;
        }
        at++;
        return true;
    }

    private Object value(int depth) {
        check(depth < DEPTH_MAX);
        switch (skipBlanks()) {
            case '{':
                return object(depth + 1);
            case '[':
                return array(depth + 1);
            case '"':
                return string();
            case 't':
                return word("true", true);
            case 'f':
                return word("false", false);
            case 'n':
                return word("null", null);
            default:
                return number();
        }
    }

    private Object word(String word, Object value) {
        check(text.startsWith(word, at));
        at += word.length();
        return value;
    }

    private Map<String, Object> object(int depth) {
        Map<String, Object> map = new LinkedHashMap<>();
        at++;
        if (!skip('}')) {
            do {
                String name = string();
                check(skip(':'));
                map.put(name, value(depth));
            } while (skip(','));
            check(skip('}'));
        }
        return map;
    }

    private List<Object> array(int depth) {
        List<Object> list = new ArrayList<>();
        at++;
        if (!skip(']')) {
            do {
                list.add(value(depth));
            } while (skip(','));
            check(skip(']'));
        }
        return list;
    }

    private String string() {
        check(skip('"'));
        StringBuilder escaped = null;
        while (true) {
            int begin = at;
            at = endOfPlain(begin);
            int end = at;
            char c = take();
            if (c == '"') {
                return escaped == null ? text.substring(begin, end)
                                       : escaped.append(text, begin, end).toString();
            }
            escaped = escaped == null ? new StringBuilder() : escaped;
            escaped.append(text, begin, end).append(escape());
        }
    }

    private int endOfPlain(int begin) {
        int length = text.length();
        for (int i = begin; i < length; i++) {
            char c = text.charAt(i);
            if (c == '"' || c == '\\' || c < ' ') {
                return i;
            }
        }
        return length;
    }

    private char take() {
        check(peek() >= ' ');
        return text.charAt(at++);
    }

    /** Reads what follows a backslash. */
    private char escape() {
        char c = take();
        int which = "bfnrt\"\\/u".indexOf(c);
        check(which >= 0);
        if (c != 'u') {
            return "\b\f\n\r\t\"\\/".charAt(which);
        }
        return (char) HexFormat.fromHexDigits("" + take() + take() + take() + take());
    }

    /** Skips one digit or more, and returns the number that they continue. It may overflow. */
    private long digits(long number) {
        int begin = at;
        for (char c = peek(); c >= '0' && c <= '9'; c = peek()) {
            number = number * 10 + (c - '0');
            at++;
        }
        check(at > begin);
        return number;
    }

    private Number number() {
        int begin = at;
        int sign = peek() == '-' ? -1 : 1;
        at += sign < 0 ? 1 : 0;
        int first = at;
        long digits = digits(0);
        check(text.charAt(first) != '0' || at == first + 1);
        int point = at;
        if (peek() == '.') {
            at++;
            digits = digits(digits);
        }
        int end = at;
        if (peek() == 'e' || peek() == 'E') {
            at++;
            at += peek() == '+' || peek() == '-' ? 1 : 0;
            digits(0);
        }
        if (at > end || end - first > DIGITS_EXACT || isExact && at > point) {
            return longNumber(begin, at == point);
        }
        if (at == point) {
            return sign * digits;
        }
        return sign * digits / POWERS[end - point - 1]; // both are exact, so it rounds correctly
    }

    private Number longNumber(int begin, boolean isInteger) {
        if (at - begin > NUMBER_SIZE_MAX) {
            throw new IllegalArgumentException("the number at character " + begin + " is too long");
        }
        BigDecimal exact = new BigDecimal(text.substring(begin, at));
        if (isInteger) {
            BigInteger whole = exact.toBigInteger();
            return whole.bitLength() < Long.SIZE ? (Number) whole.longValue() : whole;
        }
        double near = exact.doubleValue();
        boolean same =
                !isExact && Double.isFinite(near) && exact.compareTo(BigDecimal.valueOf(near)) == 0;
        return same ? (Number) near : exact;
    }
}
