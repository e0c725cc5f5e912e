// SPDX-License-Identifier: MIT
package kvs.client;

import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.core.util.JsonGeneratorDelegate;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.exc.ValueInstantiationException;
import java.io.IOException;
import java.io.Writer;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;

/** Maps objects with Jackson. */
public final class Jackson extends Mapper {
    private final ObjectMapper mapper;

    Jackson() {
        this(JacksonDefaults.newMapper());
    }

    private Jackson(ObjectMapper mapper) {
        this.mapper = mapper;
    }

    /**
     * Makes a client or a table use your own mapper, as it is, for records and for objects of any
     * other class that JSON does not have.
     *
     * @param own is not changed
     * @return an option for {@link Client#connect} and {@link Client#table}
     */
    @SuppressWarnings("exports") // only callers of this method need Jackson
    public static Option mapper(ObjectMapper own) {
        return Options.Name.MAPPER.of(new Jackson(Objects.requireNonNull(own)));
    }

    @Override
    boolean takes(Object value) {
        return true;
    }

    @Override
    String write(Object value) {
        try {
            return mapper.writeValueAsString(value);
        } catch (IOException e) {
            throw describe(e, value.getClass().getSimpleName(), " cannot be stored as JSON: ");
        }
    }

    @Override
    Map<String, Object> objectsOf(Object value) {
        Map<String, Object> objects = new HashMap<>();
        try (JsonGenerator out = mapper.createGenerator(Writer.nullWriter())) {
            mapper.writeValue(new JsonGeneratorDelegate(out, false) {
                @Override
                public void writeStartObject(Object source) throws IOException {
                    super.writeStartObject(source);
                    if (source != null && !(source instanceof Map)) {
                        objects.put(out.getOutputContext().pathAsPointer().toString(), source);
                    }
                }
            }, value);
        } catch (IOException e) {
            throw describe(e, value.getClass().getSimpleName(), " cannot be stored as JSON: ");
        }
        return objects;
    }

    @Override
    <T> T read(String json, Class<T> type, String place) {
        try {
            return mapper.readValue(json, type);
        } catch (IOException e) {
            if (e instanceof ValueInstantiationException
                    && e.getCause() instanceof RuntimeException own) {
                throw own; // from a constructor of the program
            }
            throw describe(e, place, " does not fit its type: ");
        }
    }

    private static KvsException describe(IOException e, String root, String what) {
        StringBuilder place = new StringBuilder(root);
        if (e instanceof JsonMappingException located) {
            for (JsonMappingException.Reference step : located.getPath()) {
                String name = step.getFieldName();
                place.append(name == null ? "[" + step.getIndex() + "]" : "." + name);
            }
        }
        String why = e instanceof JsonProcessingException own ? own.getOriginalMessage() : "" + e;
        return KvsException.invalid(place + what + why);
    }
}
