// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.Map;

/**
 * Converts between the objects of a program and JSON. The default one takes records, and needs
 * Jackson on the class path. {@code Jackson.mapper} makes an option with one of your own.
 */
public abstract class Mapper {
    static final Mapper DEFAULT = new Default();

    Mapper() {}

    /** Whether it maps this object, which is not one of the values of JSON. */
    abstract boolean takes(Object value);

    abstract String write(Object value);

    /** Returns the objects that become objects of JSON, except maps, by their JSON Pointers. */
    abstract Map<String, Object> objectsOf(Object value);

    /** {@code place} names the value in errors. */
    abstract <T> T read(String json, Class<T> type, String place);

    /** Like {@link #write}, but throws unless the value reads back equal. */
    final String writeChecked(Object value) {
        String json = write(value);
        check(json, value);
        return json;
    }

    final void check(String json, Object value) {
        Class<?> type = value.getClass();
        Object back = read(json, type, "it could not be read back: " + type.getSimpleName());
        String place = new Likeness().difference(value, back, type.getSimpleName());
        if (place != null) {
            throw KvsException.invalid(place + " would be read back differently. Change the value,"
                    + " or declare a type that tells what it is");
        }
    }

    /** Loads Jackson when it is first needed, so that other programs can do without it. */
    private static final class Default extends Mapper {
        private volatile Mapper loaded;

        @Override
        boolean takes(Object value) {
            return value instanceof Record;
        }

        @Override
        String write(Object value) {
            return load().write(value);
        }

        @Override
        Map<String, Object> objectsOf(Object value) {
            return load().objectsOf(value);
        }

        @Override
        <T> T read(String json, Class<T> type, String place) {
            return load().read(json, type, place);
        }

        @Override
        public String toString() {
            return "default";
        }

        private Mapper load() {
            if (loaded != null) {
                return loaded;
            }
            try {
                Class<?> jackson = Class.forName("kvs.client.Jackson");
                loaded = (Mapper) jackson.getDeclaredConstructor().newInstance();
                return loaded;
            } catch (ReflectiveOperationException | LinkageError e) {
                throw KvsException.invalid("records need jackson-databind 2.14 or later, both when "
                        + "this client is built and on the class path: " + e);
            }
        }
    }
}
