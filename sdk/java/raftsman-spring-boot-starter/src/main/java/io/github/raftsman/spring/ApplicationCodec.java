package io.github.raftsman.spring;

import io.github.raftsman.JsonCodec;
import java.io.IOException;
import java.lang.reflect.Type;
import java.util.List;
import java.util.function.Supplier;
import org.springframework.beans.BeanUtils;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.util.ClassUtils;
import org.springframework.util.function.SingletonSupplier;

/**
 * A codec that uses the application's Jackson mapper. It looks the mapper up on first use, because the mapper's modules
 * can depend on beans that depend on the client.
 */
final class ApplicationCodec implements JsonCodec {
    /** Classes are given by name, because an application has either version of Jackson, both or neither. */
    private record Jackson(String mapper, String codecParameter, String codec) {}

    private static final List<Jackson> VERSIONS = List.of(
            new Jackson(
                    "tools.jackson.databind.json.JsonMapper",
                    "tools.jackson.databind.ObjectMapper",
                    "io.github.raftsman.jackson.Jackson3Codec"),
            new Jackson(
                    "com.fasterxml.jackson.databind.ObjectMapper",
                    "com.fasterxml.jackson.databind.ObjectMapper",
                    "io.github.raftsman.jackson.Jackson2Codec"));

    private final Supplier<JsonCodec> delegate;

    private ApplicationCodec(Supplier<JsonCodec> lookup) {
        this.delegate = SingletonSupplier.of(lookup);
    }

    /** Returns the application's codec bean or a codec for its mapper, or null if it has neither one nor Jackson. */
    static JsonCodec in(BeanFactory beans) {
        List<Jackson> present = VERSIONS.stream()
                .filter(version -> ClassUtils.isPresent(version.mapper(), ApplicationCodec.class.getClassLoader()))
                .toList();
        return beans.getBeanProvider(JsonCodec.class)
                .getIfAvailable(() -> present.isEmpty() ? null : new ApplicationCodec(() -> find(beans, present)));
    }

    private static JsonCodec find(BeanFactory beans, List<Jackson> versions) {
        for (Jackson version : versions) {
            // Several mappers without a primary one are an error; a JsonCodec bean then selects one.
            Object mapper = beans.getBeanProvider(load(version.mapper())).getIfAvailable();
            if (mapper != null) {
                return (JsonCodec) BeanUtils.instantiateClass(
                        ClassUtils.getConstructorIfAvailable(load(version.codec()), load(version.codecParameter())),
                        mapper);
            }
        }
        return JsonCodec.detect();
    }

    private static Class<?> load(String name) {
        return ClassUtils.resolveClassName(name, ApplicationCodec.class.getClassLoader());
    }

    @Override
    public byte[] encode(Object value, Type type) throws IOException {
        return delegate.get().encode(value, type);
    }

    @Override
    public Object decode(byte[] json, Type type) throws IOException {
        return delegate.get().decode(json, type);
    }

    @Override
    public Object decodeExactly(byte[] json, Type type) throws IOException {
        return delegate.get().decodeExactly(json, type);
    }

    @Override
    public void checkFields(byte[] json, Type type) throws IOException {
        delegate.get().checkFields(json, type);
    }
}
