package io.github.raftsman.jackson;

import com.fasterxml.jackson.annotation.JsonSetter;
import com.fasterxml.jackson.annotation.Nulls;
import io.github.raftsman.JsonCodec;
import java.io.IOException;
import java.lang.reflect.Type;
import java.util.Objects;
import tools.jackson.core.JacksonException;
import tools.jackson.core.JsonGenerator;
import tools.jackson.core.util.JsonGeneratorDelegate;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.ObjectMapper;
import tools.jackson.databind.ObjectReader;
import tools.jackson.databind.ObjectWriter;
import tools.jackson.databind.cfg.DateTimeFeature;
import tools.jackson.databind.cfg.MapperBuilder;
import tools.jackson.databind.json.JsonMapper;

/** A codec that uses Jackson 3 ({@code tools.jackson}). */
public final class Jackson3Codec implements JsonCodec {
    private final ObjectMapper mapper;

    // These copies are made on first use, when the application has finished configuring its mapper.
    private volatile ObjectMapper decoder;
    private volatile ObjectMapper fieldChecker;

    /**
     * Creates a codec with the modules on the class path. It ignores unknown properties, so that an older worker can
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
            decoder = withNullAsEmpty();
        }
        ObjectReader reader = reader(decoder, type);
        ObjectReader strict = reader.without(DeserializationFeature.ACCEPT_FLOAT_AS_INT);
        return WholeNumbers.decode(json, bytes -> read(strict, bytes), bytes -> read(reader, bytes));
    }

    @Override
    public void checkFields(byte[] json, Type type) throws IOException {
        if (fieldChecker == null) {
            fieldChecker = withNullAsEmpty()
                    .rebuild()
                    .addModule(Jackson3FieldCheck.module())
                    .build();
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
            throw new IOException(e.getMessage(), e);
        }
    }

    /** The application's own rules for null take precedence. */
    private ObjectMapper withNullAsEmpty() {
        if (mapper.deserializationConfig().getDefaultNullHandling().nonDefaultValueNulls() != null) {
            return mapper;
        }
        MapperBuilder<?, ?> copy = mapper.rebuild();
        for (Class<?> collection : FieldRules.COLLECTIONS) {
            copy.withConfigOverride(collection, override -> {
                if (override.getNullHandling() == null) {
                    override.setNullHandling(JsonSetter.Value.forValueNulls(Nulls.AS_EMPTY));
                }
            });
        }
        return copy.build();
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
