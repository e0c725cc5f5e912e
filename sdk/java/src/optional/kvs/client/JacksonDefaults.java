// SPDX-License-Identifier: MIT
package kvs.client;

import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import com.fasterxml.jackson.databind.*;
import com.fasterxml.jackson.databind.cfg.CoercionAction;
import com.fasterxml.jackson.databind.cfg.CoercionInputShape;
import com.fasterxml.jackson.databind.deser.ContextualDeserializer;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.databind.ser.BeanPropertyWriter;
import com.fasterxml.jackson.databind.ser.BeanSerializerModifier;
import com.fasterxml.jackson.databind.type.LogicalType;
import java.io.IOException;
import java.lang.reflect.RecordComponent;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.util.Arrays;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.function.Function;

/**
 * The settings of the default mapper. It converts nothing between text, numbers and booleans, loses
 * no digits, and stores times as text that sorts. It needs no module besides jackson-databind.
 */
final class JacksonDefaults {
    private static final int SCALE_MAX = 1000; // a few characters can stand for a billion zeros

    private JacksonDefaults() {}

    static ObjectMapper newMapper() {
        JsonMapper.Builder builder = JsonMapper.builder().addModule(newModule());
        builder.disable(MapperFeature.ALLOW_COERCION_OF_SCALARS);
        builder.disable(MapperFeature.USE_GETTERS_AS_SETTERS);
        builder.disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES);
        builder.disable(DeserializationFeature.ACCEPT_FLOAT_AS_INT);
        builder.enable(DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES);
        builder.enable(DeserializationFeature.FAIL_ON_NUMBERS_FOR_ENUMS);
        builder.enable(DeserializationFeature.READ_ENUMS_USING_TO_STRING);
        builder.enable(SerializationFeature.WRITE_ENUMS_USING_TO_STRING);
        ObjectMapper mapper = builder.build();
        var text = mapper.coercionConfigFor(LogicalType.Textual);
        text.setCoercion(CoercionInputShape.Integer, CoercionAction.Fail);
        text.setCoercion(CoercionInputShape.Float, CoercionAction.Fail);
        text.setCoercion(CoercionInputShape.Boolean, CoercionAction.Fail);
        return mapper;
    }

    private static SimpleModule newModule() {
        SimpleModule module = new SimpleModule("kvs");
        addText(module, Instant.class, Values::sortable, Instant::parse);
        addText(module, LocalDate.class, LocalDate::toString, LocalDate::parse);
        addText(module, LocalTime.class, LocalTime::toString, LocalTime::parse);
        addText(module, LocalDateTime.class, LocalDateTime::toString, LocalDateTime::parse);
        // A patch can turn 0.5 into 1.0, which is a whole number, too.
        addNumber(module, List.of(long.class, Long.class), BigDecimal::longValueExact);
        addNumber(module, List.of(int.class, Integer.class), BigDecimal::intValueExact);
        addNumber(module, List.of(short.class, Short.class), BigDecimal::shortValueExact);
        addNumber(module, List.of(byte.class, Byte.class), BigDecimal::byteValueExact);
        addNumber(module, List.of(BigInteger.class), JacksonDefaults::bigInteger);
        addNumber(module, List.of(Number.class), n -> (Number) JsonReader.readExact(n.toString()));
        module.addSerializer(new OptionalWriter());
        module.addDeserializer(Optional.class, new OptionalReader(null));
        module.addAbstractTypeMapping(Set.class, LinkedHashSet.class);
        return module.setSerializerModifier(new OnlyComponents());
    }

    private static BigInteger bigInteger(BigDecimal number) {
        if (Math.abs(number.scale()) > SCALE_MAX) {
            throw new ArithmeticException("it is too long");
        }
        return number.toBigIntegerExact();
    }

    private static <T> void addText(SimpleModule module, Class<T> type, Function<T, String> print,
            Function<String, T> parse) {
        module.addSerializer(type, new JsonSerializer<>() {
            @Override
            public void serialize(T value, JsonGenerator out, SerializerProvider provider)
                    throws IOException {
                out.writeString(print.apply(value));
            }
        });
        module.addDeserializer(type, new ScalarReader<>(type, true, parse));
        module.addKeyDeserializer(type, new KeyDeserializer() {
            @Override
            public Object deserializeKey(String key, DeserializationContext context) {
                return parse.apply(key);
            }
        });
    }

    private static <T> void addNumber(
            SimpleModule module, List<Class<T>> types, Function<BigDecimal, T> convert) {
        for (Class<T> type : types) {
            module.addDeserializer(
                    type, new ScalarReader<>(type, false, convert.compose(BigDecimal::new)));
        }
    }

    /** Reads a string, or else a number, from its text. */
    private static final class ScalarReader<T> extends JsonDeserializer<T> {
        private final Class<T> type;
        private final boolean isText;
        private final Function<String, T> parse;

        ScalarReader(Class<T> type, boolean isText, Function<String, T> parse) {
            this.type = type;
            this.isText = isText;
            this.parse = parse;
        }

        @Override
        public T deserialize(JsonParser in, DeserializationContext context) throws IOException {
            JsonToken token = in.currentToken();
            if (isText ? token != JsonToken.VALUE_STRING : !token.isNumeric()) {
                return refuse(context, in.getText());
            }
            try {
                return parse.apply(in.getText());
            } catch (RuntimeException e) {
                return refuse(context, in.getText());
            }
        }

        @Override
        public T getNullValue(DeserializationContext context) throws JsonMappingException {
            return type.isPrimitive() ? refuse(context, "missing") : null;
        }

        private T refuse(DeserializationContext context, String found) throws JsonMappingException {
            return context.reportInputMismatch(
                    type, "it must be %s, not %.60s", type.getSimpleName(), found);
        }
    }

    private static final class OptionalWriter extends JsonSerializer<Optional<?>> {
        @Override
        public void serialize(Optional<?> value, JsonGenerator out, SerializerProvider provider)
                throws IOException {
            provider.defaultSerializeValue(value.orElse(null), out);
        }

        @Override
        @SuppressWarnings("unchecked")
        public Class<Optional<?>> handledType() {
            return (Class<Optional<?>>) (Class<?>) Optional.class;
        }
    }

    private static final class OptionalReader
            extends JsonDeserializer<Optional<?>> implements ContextualDeserializer {
        private final JavaType content;

        OptionalReader(JavaType content) {
            this.content = content;
        }

        @Override
        public JsonDeserializer<?> createContextual(
                DeserializationContext context, BeanProperty property) {
            return new OptionalReader(context.getContextualType().containedTypeOrUnknown(0));
        }

        @Override
        public Optional<?> deserialize(JsonParser in, DeserializationContext context)
                throws IOException {
            return Optional.ofNullable(context.readValue(in, content));
        }

        @Override
        public Optional<?> getNullValue(DeserializationContext context) {
            return Optional.empty();
        }
    }

    /** A method of a record, such as isValid(), is not one of its members. */
    @SuppressWarnings("serial")
    private static final class OnlyComponents extends BeanSerializerModifier {
        @Override
        public List<BeanPropertyWriter> changeProperties(
                SerializationConfig config, BeanDescription bean, List<BeanPropertyWriter> all) {
            if (bean.getBeanClass().isRecord()) {
                RecordComponent[] components = bean.getBeanClass().getRecordComponents();
                var names = Arrays.stream(components).map(RecordComponent::getName).toList();
                all.removeIf(property -> !names.contains(property.getMember().getName()));
            }
            return all;
        }
    }
}
