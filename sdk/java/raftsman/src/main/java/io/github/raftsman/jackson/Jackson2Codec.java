package io.github.raftsman.jackson;

import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.util.JsonGeneratorDelegate;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.ObjectReader;
import com.fasterxml.jackson.databind.ObjectWriter;
import com.fasterxml.jackson.databind.SerializationFeature;
import io.github.raftsman.JsonCodec;
import java.io.IOException;
import java.lang.reflect.Type;
import java.util.Objects;
import java.util.stream.Collectors;

/** A codec that uses Jackson 2 ({@code com.fasterxml.jackson}). */
public final class Jackson2Codec implements JsonCodec {
    private final ObjectMapper mapper;

    // These copies are made on first use, when the application has finished configuring its mapper.
    private volatile ObjectMapper decoder;
    private volatile ObjectMapper exactDecoder;
    private volatile ObjectMapper fieldChecker;

    /**
     * Creates a codec with the modules on the class path. It ignores unknown properties, so that a worker that lacks a field can
     * read the payloads of a newer submitter.
     */
    public Jackson2Codec() {
        this(new ObjectMapper()
                .findAndRegisterModules()
                .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
                .disable(SerializationFeature.WRITE_DATES_AS_TIMESTAMPS));
    }

    /**
     * Creates a codec that uses the application's mapper.
     *
     * @param mapper the mapper, which is not modified
     */
    public Jackson2Codec(ObjectMapper mapper) {
        this.mapper = Objects.requireNonNull(mapper, "mapper");
    }

    @Override
    public byte[] encode(Object value, Type type) throws IOException {
        JavaType declared = mapper.constructType(type);
        // Only a container needs its declared type, for the type ids of its elements. Otherwise the declared type would
        // hide the properties of a subclass.
        ObjectWriter writer = declared.isContainerType() ? mapper.writerFor(declared) : mapper.writer();

        if (!mapper.getFactory().getFormatName().equals("JSON")) {
            return writer.writeValueAsBytes(value);
        }
        SortingBuffer buffer = new SortingBuffer();
        try (JsonGenerator generator = new SortingGenerator(mapper.getFactory().createGenerator(buffer), buffer)) {
            writer.writeValue(generator, value);
        }
        return buffer.toByteArray();
    }

    @Override
    public Object decode(byte[] json, Type type) throws IOException {
        if (decoder == null) {
            decoder = withValueChecks(EmptyStrings.REJECTED_AS_ZERO);
        }
        return readWholeNumbers(reader(decoder, type), json);
    }

    @Override
    public Object decodeExactly(byte[] json, Type type) throws IOException {
        if (exactDecoder == null) {
            exactDecoder = withValueChecks(EmptyStrings.REJECTED);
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
            fieldChecker = withValueChecks(EmptyStrings.REJECTED).copy().registerModule(Jackson2FieldCheck.module());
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
        ObjectReader reader =
                source.readerFor(source.constructType(type)).with(DeserializationFeature.FAIL_ON_TRAILING_TOKENS);
        // Times keep their offset, unless the application has chosen a zone other than Jackson's default.
        return reader.getConfig().getTimeZone().getID().equals("UTC")
                ? reader.without(DeserializationFeature.ADJUST_DATES_TO_CONTEXT_TIME_ZONE)
                : reader;
    }

    private static Object read(ObjectReader reader, byte[] json) throws IOException {
        try {
            return reader.readValue(json);
        } catch (JsonMappingException e) {
            String path = e.getPath().stream()
                    .map(step -> FieldRules.step(step.getFieldName(), step.getIndex()))
                    .collect(Collectors.joining());
            throw FieldRules.mismatch(path, e.getOriginalMessage(), e);
        }
    }

    private ObjectMapper withValueChecks(EmptyStrings emptyStrings) {
        try {
            return Jackson2ValueCheck.addTo(mapper.copy(), emptyStrings);
        } catch (IllegalStateException | LinkageError subclassWithoutCopyOrOldJackson) {
            return mapper;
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
        public void writeStartArray(Object value, int size) throws IOException {
            super.writeStartArray(value, size);
            buffer.started(value, getOutputContext());
        }

        @Override
        public void writeStartObject(Object value) throws IOException {
            super.writeStartObject(value);
            buffer.started(value, getOutputContext());
        }

        @Override
        public void writeEndArray() throws IOException {
            buffer.ending(getOutputContext(), delegate);
            super.writeEndArray();
        }

        @Override
        public void writeEndObject() throws IOException {
            buffer.ending(getOutputContext(), delegate);
            super.writeEndObject();
        }
    }
}
