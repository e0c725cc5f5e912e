// SPDX-License-Identifier: MIT
package kvs.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.time.Instant;
import java.time.format.DateTimeFormatter;
import java.time.format.DateTimeFormatterBuilder;
import java.time.temporal.ChronoField;
import java.time.temporal.Temporal;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.Calendar;
import java.util.Date;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;

/** Converts keys and values between Java and the API. */
public final class Values {
    /**
     * Bytes that are not UTF-8 are represented as half of a surrogate pair: this character plus
     * the byte.
     */
    private static final char BYTE = 0xDC00;
    private static final int KEY_SIZE_MAX = 1024;
    private static final HexFormat HEX = HexFormat.of().withUpperCase();
    private static final String LONG_KEY = keyOf(new byte[] {-1, 1, 1});
    private static final DateTimeFormatter TIME_FORM =
            new DateTimeFormatterBuilder().appendInstant(9).toFormatter(Locale.ROOT);

    static final String JSON = "application/json";

    private Values() {}

    record Encoded(byte[] data, String contentType) {}

    /** What values of a content type are decoded as. */
    enum Kind { JSON, TEXT, BYTES }

    /** The parameters of a path: "?a=b&amp;c=d". */
    static final class Query {
        final Map<String, List<byte[]>> parameters = new LinkedHashMap<>();
        private final StringBuilder text = new StringBuilder();

        /** Adds a parameter, unless its value is null. */
        Query add(String name, Object value) {
            if (value != null) {
                text.append(text.length() == 0 ? '?' : '&').append(name).append('=');
                byte[] data = value instanceof byte[] bytes ? bytes : bytesOf(value);
                text.append(escape(data));
                parameters.computeIfAbsent(name, first -> new ArrayList<>()).add(data);
            }
            return this;
        }

        @Override
        public String toString() {
            return text.toString();
        }
    }

    /** Everything except strings and bytes becomes JSON. The content type may be null. */
    static Encoded encode(Object value, String contentType) {
        return encode(value, contentType, Mapper.DEFAULT);
    }

    static Encoded encode(Object value, String contentType, Mapper mapper) {
        Encoded encoded;
        if (value instanceof byte[] bytes) {
            encoded = new Encoded(bytes, "application/octet-stream");
        } else if (value instanceof CharSequence) {
            encoded = new Encoded(valueBytes(value.toString()), "text/plain; charset=utf-8");
        } else {
            encoded = new Encoded(valueBytes(Json.writeData(value, mapper)), JSON);
        }
        return contentType == null ? encoded : new Encoded(encoded.data(), contentType);
    }

    /** Like {@link #encode}, for any request. Except in a PUT, the body may hold a patch. */
    static Encoded encodeBody(String verb, Object body) {
        if (!verb.equals("PUT") && (body instanceof Map || body instanceof Iterable)) {
            return encode(Json.write(body), JSON);
        }
        return encode(body, null);
    }

    private static byte[] valueBytes(String text) {
        if (hasLoneSurrogate(text)) {
            throw KvsException.invalid(
                    "the value contains half of a surrogate pair: cut text between whole characters");
        }
        return text.getBytes(UTF_8);
    }

    private static boolean hasLoneSurrogate(String text) {
        for (int i = 0; i < text.length(); i++) {
            if (Character.isSurrogate(text.charAt(i))
                    && Character.isBmpCodePoint(text.codePointAt(i++))) {
                return true;
            }
        }
        return false;
    }

    static Kind kindOf(String contentType) {
        if (contentType.equals(JSON)) {
            return Kind.JSON;
        }
        String type = contentType.split(";", 2)[0].strip().toLowerCase(Locale.ROOT);
        if (type.equals(JSON) || type.endsWith("+json")) {
            return Kind.JSON;
        }
        return type.startsWith("text/") ? Kind.TEXT : Kind.BYTES;
    }

    static Object decode(byte[] data, String contentType) {
        Kind kind = kindOf(contentType);
        if (kind == Kind.BYTES) {
            return data;
        }
        String text = new String(data, UTF_8);
        if (kind == Kind.JSON) {
            return Json.read(text);
        }
        return isExact(text, data) ? text : data; // the content type may be wrong
    }

    /** See "Values" in sdk/client/protocol.md. */
    static byte[] withoutLongKey(Item item) {
        byte[] data = item.data();
        if (item.key() == null || !item.key().startsWith(LONG_KEY)
                || kindOf(item.contentType()) != Kind.JSON) {
            return data;
        }
        for (int at = 0, size = 0; at < Math.min(4, data.length); at++) {
            size |= (data[at] & 127) << 7 * at;
            if (data[at] >= 0) {
                boolean hasKey = size > KEY_SIZE_MAX && at + size < data.length;
                return hasKey ? Arrays.copyOfRange(data, at + 1 + size, data.length) : data;
            }
        }
        return data;
    }

    /** Returns false if some of the bytes are not UTF-8. */
    private static boolean isExact(String text, byte[] data) {
        return text.indexOf('\uFFFD') < 0 || Arrays.equals(text.getBytes(UTF_8), data);
    }

    /**
     * Represents any bytes as a key, without loss.
     *
     * @param bytes need not be UTF-8
     * @return text in which each other byte is U+DC00 plus its value
     */
    public static String keyOf(byte[] bytes) {
        String text = new String(bytes, UTF_8);
        if (isExact(text, bytes)) {
            return text;
        }
        var decoder = UTF_8.newDecoder();
        ByteBuffer in = ByteBuffer.wrap(bytes);
        CharBuffer out = CharBuffer.allocate(bytes.length);
        while (decoder.decode(in, out, true).isError()) {
            out.put((char) (BYTE + (in.get() & 255)));
        }
        return out.flip().toString();
    }

    /**
     * Converts a time to text that sorts. The client refuses these objects themselves, because
     * their toString() leaves out zeros, so that 12:00:00Z comes after 12:00:00.250Z.
     *
     * @param time an Instant, OffsetDateTime or ZonedDateTime of the years 0 to 9999
     * @return text such as 2027-03-02T12:00:00.000000000Z, which Instant.parse reads
     */
    public static String sortable(Temporal time) {
        return TIME_FORM.format(Instant.from(time));
    }

    /**
     * Refuses a time with a zone, whose text does not sort: it leaves out zeros before that zone.
     * The text of a local date or time does sort.
     */
    static void refuseUnsortable(Object value) {
        if (value instanceof Instant || value instanceof Date || value instanceof Calendar
                || value instanceof Temporal time && time.isSupported(ChronoField.OFFSET_SECONDS)) {
            throw KvsException.invalid("the text of " + value.getClass().getName()
                    + " does not sort by time: store and select Values.sortable(instant), or the "
                    + "milliseconds since 1970");
        }
    }

    /** The opposite of {@link #keyOf}. */
    static byte[] bytesOf(Object value) {
        String text = String.valueOf(value);
        if (!hasLoneSurrogate(text)) {
            return text.getBytes(UTF_8);
        }
        var encoder = UTF_8.newEncoder();
        CharBuffer in = CharBuffer.wrap(text);
        ByteBuffer out = ByteBuffer.allocate(3 * in.length());
        while (encoder.encode(in, out, true).isError()) {
            int b = in.get() - BYTE;
            if (b < 128 || b > 255) {
                throw KvsException.invalid(value + " contains half of a surrogate pair");
            }
            out.put((byte) b);
        }
        return Arrays.copyOf(out.array(), out.position());
    }

    static byte[] keyBytes(Object key) {
        byte[] bytes = bytesOf(key);
        if (key == null || bytes.length == 0 || bytes.length > KEY_SIZE_MAX) {
            throw KvsException.invalid("a key must have 1 to " + KEY_SIZE_MAX + " bytes");
        }
        return bytes;
    }

    /** Returns the bytes in a JSON object, which are a string or base64; null if there are none. */
    static byte[] getBytes(Map<String, Object> json, String name) {
        if (json.get(name) instanceof String text) {
            return text.getBytes(UTF_8);
        }
        String base64 = (String) json.get(name + "_base64");
        return base64 == null ? null : Base64.getDecoder().decode(base64);
    }

    /** Adds bytes to a JSON object: as a string if they are UTF-8, otherwise as base64. */
    static void putBytes(Map<String, Object> json, String name, byte[] data) {
        String text = new String(data, UTF_8);
        if (isExact(text, data)) {
            json.put(name, text);
        } else {
            putBase64(json, name, data);
        }
    }

    static void putBase64(Map<String, Object> json, String name, byte[] data) {
        json.put(name + "_base64", Base64.getEncoder().encodeToString(data));
    }

    /** Percent-encodes. */
    static String escape(byte[] bytes) {
        StringBuilder out = new StringBuilder(bytes.length + 16);
        for (byte b : bytes) {
            if (b >= 0 && (Character.isLetterOrDigit(b) || "-_.*".indexOf(b) >= 0)) {
                out.append((char) b);
            } else {
                out.append('%').append(HEX.toHighHexDigit(b)).append(HEX.toLowHexDigit(b));
            }
        }
        return out.toString();
    }
}
