package io.github.raftsman.jackson;

import io.github.raftsman.JsonCodec;
import java.io.IOException;
import java.lang.reflect.Type;
import java.util.EnumSet;
import java.util.Objects;
import java.util.stream.Collectors;
import tools.jackson.core.JacksonException;
import tools.jackson.core.JsonGenerator;
import tools.jackson.core.util.JsonGeneratorDelegate;
import tools.jackson.databind.DatabindException;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.ObjectMapper;
import tools.jackson.databind.ObjectReader;
import tools.jackson.databind.ObjectWriter;
import tools.jackson.databind.cfg.CoercionAction;
import tools.jackson.databind.cfg.CoercionConfigs;
import tools.jackson.databind.cfg.CoercionInputShape;
import tools.jackson.databind.cfg.DateTimeFeature;
import tools.jackson.databind.cfg.MapperBuilder;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.databind.type.LogicalType;

/** A codec that uses Jackson 3 ({@code tools.jackson}). */
public final class Jackson3Codec implements JsonCodec {
    private final ObjectMapper mapper;

    // These copies are made on first use, when the application has finished configuring its mapper.
    private volatile ObjectMapper decoder;
    private volatile ObjectMapper exactDecoder;
    private volatile ObjectMapper fieldChecker;

    /**
     * Creates a codec with the modules on the class path. It ignores unknown properties, so that a worker that lacks a field can
     * read the payloads of a newer submitter.
     */
    public Jackson3Codec() {
        this(JsonMapper.builder()
                .findAndAddModules()
                .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
                .build());
    }

    /**
     * Creates a codec that uses the application's mapper.
     *
     * @param mapper the mapper, which is not modified
     */
    public Jackson3Codec(ObjectMapper mapper) {
        this.mapper = Objects.requireNonNull(mapper, "mapper");
    }

    @Override
    public byte[] encode(Object value, Type type) throws IOException {
        JavaType declared = mapper.constructType(type);
        // Only a container needs its declared type, for the type ids of its elements. Otherwise the declared type would
        // hide the properties of a subclass.
        ObjectWriter writer = declared.isContainerType() ? mapper.writerFor(declared) : mapper.writer();
        try {
            if (!mapper.tokenStreamFactory().getFormatName().equals("JSON")) {
                return writer.writeValueAsBytes(value);
            }
            SortingBuffer buffer = new SortingBuffer();
            try (JsonGenerator generator = new SortingGenerator(writer.createGenerator(buffer), buffer)) {
                writer.writeValue(generator, value);
            }
            return buffer.toByteArray();
        } catch (JacksonException e) {
            throw new IOException(e.getMessage(), e);
        }
    }

    @Override
    public Object decode(byte[] json, Type type) throws IOException {
        if (decoder == null) {
            decoder = withValueChecks(EmptyStrings.REJECTED_AS_ZERO).build();
        }
        return readWholeNumbers(reader(decoder, type), json);
    }

    @Override
    public Object decodeExactly(byte[] json, Type type) throws IOException {
        if (exactDecoder == null) {
            exactDecoder = withValueChecks(EmptyStrings.REJECTED).build();
        }
        return readWholeNumbers(reader(exactDecoder, type).withAttribute(ValueRules.EXACT, true), json);
    }

    private static Object readWholeNumbers(ObjectReader reader, byte[] json) throws IOException {
        ObjectReader strict = reader.without(DeserializationFeature.ACCEPT_FLOAT_AS_INT);
        return WholeNumbers.decode(json, bytes -> read(strict, bytes), bytes -> read(reader, bytes));
    }

    @Override
    public void checkFields(byte[] json, Type type) throws IOException {
        if (fieldChecker == null) {
            fieldChecker = withValueChecks(EmptyStrings.REJECTED)
                    .addModule(Jackson3FieldCheck.module())
                    .build();
        }
        JavaType declared = mapper.constructType(type);
        if (!declared.isContainerType()
                && !declared.isReferenceType()
                && !declared.isJavaLangObject()
                && !declared.isTypeOrSubTypeOf(JsonNode.class)) {
            FieldRules.rejectNull(json);
        }
        read(reader(fieldChecker, type), json);
    }

    private static ObjectReader reader(ObjectMapper source, Type type) {
        ObjectReader reader = source.readerFor(source.constructType(type));
        // Times keep their offset, unless the application has chosen a zone other than Jackson's default.
        return reader.getConfig().getTimeZone().getID().equals("UTC")
                ? reader.without(DateTimeFeature.ADJUST_DATES_TO_CONTEXT_TIME_ZONE)
                : reader;
    }

    private static Object read(ObjectReader reader, byte[] json) throws IOException {
        try {
            return reader.readValue(json);
        } catch (JacksonException e) {
            String path = e.getPath().stream()
                    .map(step -> FieldRules.step(step.getPropertyName(), step.getIndex()))
                    .collect(Collectors.joining());
            // A syntax error keeps its position.
            boolean isMismatch = e instanceof DatabindException || !path.isEmpty();
            throw FieldRules.mismatch(path, isMismatch ? e.getOriginalMessage() : e.getMessage(), e);
        }
    }

    private MapperBuilder<?, ?> withValueChecks(EmptyStrings emptyStrings) {
        MapperBuilder<?, ?> copy = mapper.rebuild();
        copy.addModule(Jackson3ValueCheck.module());
        if (!mapper.isEnabled(DeserializationFeature.ACCEPT_EMPTY_STRING_AS_NULL_OBJECT)) {
            copy.withAllCoercionConfigs(configs -> rejectEmptyStrings(configs, emptyStrings));
        }
        return copy;
    }

    /** The application's own rules for empty strings take precedence. */
    private static void rejectEmptyStrings(CoercionConfigs configs, EmptyStrings emptyStrings) {
        if (configs.defaultCoercions().findAction(CoercionInputShape.EmptyString) != null) {
            return;
        }
        for (LogicalType scalar : EnumSet.of(LogicalType.Integer, LogicalType.Float, LogicalType.Boolean)) {
            if (configs.findOrCreateCoercion(scalar).findAction(CoercionInputShape.EmptyString) != null) {
                continue;
            }
            if (emptyStrings == EmptyStrings.REJECTED) {
                configs.findOrCreateCoercion(scalar).setCoercion(CoercionInputShape.EmptyString, CoercionAction.Fail);
            }
            for (Class<?> number : ValueRules.primitiveNumbers(scalar.name())) {
                if (configs.findOrCreateCoercion(number).findAction(CoercionInputShape.EmptyString) == null) {
                    configs.findOrCreateCoercion(number)
                            .setCoercion(CoercionInputShape.EmptyString, CoercionAction.Fail);
                }
            }
        }
    }

    /** Reports to the buffer where collections start and end. */
    private static final class SortingGenerator extends JsonGeneratorDelegate {
        private final SortingBuffer buffer;

        SortingGenerator(JsonGenerator generator, SortingBuffer buffer) {
            super(generator);
            this.buffer = buffer;
        }

        @Override
        public JsonGenerator writeStartArray(Object value, int size) {
            super.writeStartArray(value, size);
            buffer.started(value, streamWriteContext());
            return this;
        }

        @Override
        public JsonGenerator writeStartObject(Object value) {
            super.writeStartObject(value);
            buffer.started(value, streamWriteContext());
            return this;
        }

        @Override
        public JsonGenerator writeEndArray() {
            buffer.ending(streamWriteContext(), delegate);
            super.writeEndArray();
            return this;
        }

        @Override
        public JsonGenerator writeEndObject() {
            buffer.ending(streamWriteContext(), delegate);
            super.writeEndObject();
            return this;
        }
    }
}
