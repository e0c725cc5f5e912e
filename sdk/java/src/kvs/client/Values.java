// SPDX-License-Identifier: MIT
package kvs.client;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLEncoder;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.util.*;
import java.util.stream.*;

/** Converts keys and values between Java and the API. */
public final class Values {
    /**
     * Bytes that are not UTF-8 are represented as half of a surrogate pair: this character plus
     * the byte.
     */
    private static final char BYTE = 0xDC00;

    private Values() {}

    record Encoded(byte[] data, String contentType) {}

    /**
     * Returns the bytes to store, and the content type. Everything except strings and bytes
     * becomes JSON. `contentType` may be null.
     */
    static Encoded encode(Object value, Object contentType) {
        boolean isText = value instanceof CharSequence;
        byte[] data = value instanceof byte[] bytes
                ? bytes
                : (isText ? value.toString() : Json.write(value)).getBytes(UTF_8);
        String type = isText    ? "text/plain; charset=utf-8"
                : data == value ? "application/octet-stream"
                                : "application/json";
        return new Encoded(data, contentType == null ? type : (String) contentType);
    }

    static Object decode(byte[] data, String contentType) {
        String kind = contentType.split(";", 2)[0].strip().toLowerCase(Locale.ROOT);
        String text = new String(data, UTF_8);
        return kind.equals("application/json") || kind.endsWith("+json") ? Json.read(text)
                : kind.startsWith("text/") && isExact(text, data)        ? text
                                                                         : data;
    }

    /** Returns false if some of the bytes are not UTF-8. */
    private static boolean isExact(String text, byte[] data) {
        return Arrays.equals(text.getBytes(UTF_8), data);
    }

    /** Represents any bytes as a key, without loss. */
    public static String keyOf(byte[] bytes) {
        var decoder = UTF_8.newDecoder();
        ByteBuffer in = ByteBuffer.wrap(bytes);
        CharBuffer out = CharBuffer.allocate(bytes.length);
        while (decoder.decode(in, out, true).isError()) {
            out.put((char) (BYTE + (in.get() & 255)));
        }
        return out.flip().toString();
    }

    /** The opposite of `keyOf`. */
    static byte[] bytesOf(Object value) {
        var encoder = UTF_8.newEncoder();
        CharBuffer in = CharBuffer.wrap(String.valueOf(value));
        ByteBuffer out = ByteBuffer.allocate(3 * in.length());
        while (encoder.encode(in, out, true).isError()) {
            int b = in.get() - BYTE;
            KvsException.check(b > 127 && b < 256, value + " contains half of a surrogate pair");
            out.put((byte) b);
        }
        return Arrays.copyOf(out.array(), out.position());
    }

    static byte[] keyBytes(Object key) {
        byte[] bytes = bytesOf(key);
        KvsException.check(key != null && bytes.length > 0 && bytes.length <= 1024,
                "a key must have 1 to 1024 bytes");
        return bytes;
    }

    /** Returns the bytes in a JSON object, which are a string or base64; null if there are none. */
    static byte[] take(Map<String, Object> o, String name) {
        String text = (String) o.get(name);
        String coded = (String) o.get(name + "_base64");
        return text != null     ? text.getBytes(UTF_8)
                : coded != null ? Base64.getDecoder().decode(coded)
                                : null;
    }

    static void put(Map<String, Object> o, String name, byte[] data) {
        String text = new String(data, UTF_8);
        boolean isText = isExact(text, data);
        o.remove(name);
        o.put(isText ? name : name + "_base64",
                isText ? text : Base64.getEncoder().encodeToString(data));
    }

    /** Percent-encodes. */
    static String escape(byte[] bytes) {
        return URLEncoder.encode(new String(bytes, ISO_8859_1), ISO_8859_1).replace("+", "%20");
    }

    /**
     * Returns "?a=b&c=d" with those of the parameters that are not null. `names`: separated by
     * blanks.
     */
    static String query(Map<String, ?> parameters, String names) {
        String query = Stream.of(names.split(" "))
                               .filter(name -> parameters.get(name) != null)
                               .map(name -> name + "=" + escape(bytesOf(parameters.get(name))))
                               .collect(Collectors.joining("&"));
        return query.isEmpty() ? "" : "?" + query;
    }
}
