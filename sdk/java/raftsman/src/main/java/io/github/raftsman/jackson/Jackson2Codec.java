package io.github.raftsman.jackson;

import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializationFeature;
import io.github.raftsman.JsonCodec;
import java.io.IOException;
import java.lang.reflect.Type;
import java.util.Objects;

/** A codec that uses Jackson 2 ({@code com.fasterxml.jackson}). */
public final class Jackson2Codec implements JsonCodec {
    private final ObjectMapper mapper;

    /**
     * Creates a codec with the modules on the class path. It ignores unknown properties, so that an older worker can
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
        return (declared.isContainerType() ? mapper.writerFor(declared) : mapper.writer()).writeValueAsBytes(value);
    }

    @Override
    public Object decode(byte[] json, Type type) throws IOException {
        return mapper.readerFor(mapper.constructType(type))
                .with(DeserializationFeature.FAIL_ON_TRAILING_TOKENS)
                .readValue(json);
    }
}
