// SPDX-License-Identifier: MIT
package kvs.client;

import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.net.ProtocolException;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.regex.Pattern;

/** Reads one HTTP/1.1 response. */
final class ResponseReader {
    private static final int HEAD_SIZE_MAX = 64 << 10;
    private static final Pattern STATUS_LINE = Pattern.compile("HTTP/1\\.\\d \\d{3}");

    /** The body exceeds the limit of the client. */
    static final class TooLargeException extends IOException {
        private static final long serialVersionUID = 1;

        TooLargeException() {
            super("the response is larger than maxAnswer");
        }
    }

    private final InputStream in;
    private int room; // how many more bytes the body may have
    private boolean isReusable;

    ResponseReader(InputStream in, int limit) {
        this.in = in;
        this.room = Math.min(limit, Integer.MAX_VALUE - 1);
    }

    /** Whether the connection can serve another request after {@link #read}. */
    boolean isReusable() {
        return isReusable;
    }

    Reply read(boolean isHead) throws IOException {
        String first;
        int status;
        Map<String, String> headers;
        do {
            first = readLine();
            if (!STATUS_LINE.matcher(first).lookingAt()) {
                throw new ProtocolException("the server does not speak HTTP/1.1");
            }
            status = Integer.parseInt(first, 9, 12, 10);
            headers = readHeaders();
        } while (status < 200); // the response follows
        isReusable = first.startsWith("HTTP/1.1")
                && !"close".equalsIgnoreCase(headers.get("connection"));
        boolean hasBody = !isHead && status != 204 && status != 304;
        return Reply.fromResponse(status, headers, hasBody ? readBody(headers) : new byte[0]);
    }

    private Map<String, String> readHeaders() throws IOException {
        Map<String, String> headers = new HashMap<>();
        int size = 0;
        for (String line = readLine(); !line.isEmpty(); line = readLine()) {
            size += line.length();
            checkHeadSize(size);
            int colon = line.indexOf(':');
            if (colon > 0) {
                String name = line.substring(0, colon).toLowerCase(Locale.ROOT);
                headers.put(name, line.substring(colon + 1).strip());
            }
        }
        return headers;
    }

    private byte[] readBody(Map<String, String> headers) throws IOException {
        if ("chunked".equalsIgnoreCase(headers.get("transfer-encoding"))) {
            return readChunks();
        }
        if (headers.containsKey("content-length")) {
            return readExactly(parseSize(headers.get("content-length"), 10));
        }
        isReusable = false;
        byte[] rest = in.readNBytes(room + 1);
        if (rest.length > room) {
            throw new TooLargeException();
        }
        return rest;
    }

    private byte[] readChunks() throws IOException {
        ByteArrayOutputStream body = new ByteArrayOutputStream();
        while (true) {
            long size = parseSize(readLine().split(";", 2)[0].strip(), 16);
            if (size == 0) {
                readHeaders(); // trailers
                return body.toByteArray();
            }
            body.writeBytes(readExactly(size));
            readLine();
        }
    }

    private byte[] readExactly(long size) throws IOException {
        if (size > room) {
            throw new TooLargeException();
        }
        byte[] data = new byte[(int) size];
        if (in.readNBytes(data, 0, data.length) < size) {
            throw cutOff();
        }
        room -= data.length;
        return data;
    }

    private String readLine() throws IOException {
        StringBuilder line = new StringBuilder(64);
        for (int c = in.read(); c != '\n'; c = in.read()) {
            if (c < 0) {
                throw cutOff();
            }
            checkHeadSize(line.length());
            line.append((char) c);
        }
        return line.toString().stripTrailing();
    }

    private static void checkHeadSize(int size) throws ProtocolException {
        if (size > HEAD_SIZE_MAX) {
            throw new ProtocolException("the response header is too long");
        }
    }

    private static long parseSize(String text, int radix) throws ProtocolException {
        try {
            return Integer.toUnsignedLong(Integer.parseUnsignedInt(text, radix));
        } catch (NumberFormatException e) {
            throw new ProtocolException("the response has an invalid length");
        }
    }

    private static EOFException cutOff() {
        return new EOFException("the connection was closed before the response was complete");
    }
}
