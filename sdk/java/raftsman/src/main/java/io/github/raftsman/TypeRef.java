package io.github.raftsman;

import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.util.Objects;

/**
 * A payload or result type that can be generic, as in {@code new TypeRef<List<Order>>() {}}.
 *
 * @param <T> the type
 */
public class TypeRef<T> {
    private final Type type;

    /**
     * Captures the type argument of an anonymous subclass.
     *
     * @throws SettingException if the argument is missing or contains a type variable
     */
    protected TypeRef() {
        Type superclass = getClass().getGenericSuperclass();
        if (!(superclass instanceof ParameterizedType)) {
            throw new SettingException("a TypeRef needs a type argument; write new TypeRef<List<Order>>() {}");
        }
        this.type = Payloads.requireConcrete(((ParameterizedType) superclass).getActualTypeArguments()[0], getClass());
    }

    private TypeRef(Type type) {
        this.type = type;
    }

    /**
     * Refers to a type that is not generic.
     *
     * @param <T> the type
     * @param type its class
     * @return the reference
     */
    public static <T> TypeRef<T> of(Class<T> type) {
        return new TypeRef<>(Objects.requireNonNull(type, "type"));
    }

    /**
     * Returns the captured type.
     *
     * @return the type with its arguments
     */
    public final Type type() {
        return type;
    }
}
