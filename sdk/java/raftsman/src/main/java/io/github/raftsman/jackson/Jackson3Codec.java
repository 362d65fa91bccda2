package io.github.raftsman.jackson;

import io.github.raftsman.JsonCodec;
import java.io.IOException;
import java.lang.reflect.Type;
import java.util.Objects;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.ObjectMapper;
import tools.jackson.databind.json.JsonMapper;

/** A codec that uses Jackson 3 ({@code tools.jackson}). */
public final class Jackson3Codec implements JsonCodec {
    private final ObjectMapper mapper;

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
        try {
            // The declared type is used only for containers, as in Jackson2Codec.
            return (declared.isContainerType() ? mapper.writerFor(declared) : mapper.writer()).writeValueAsBytes(value);
        } catch (JacksonException e) {
            throw new IOException(e.getMessage(), e);
        }
    }

    @Override
    public Object decode(byte[] json, Type type) throws IOException {
        try {
            return mapper.readValue(json, mapper.constructType(type));
        } catch (JacksonException e) {
            throw new IOException(e.getMessage(), e);
        }
    }
}
