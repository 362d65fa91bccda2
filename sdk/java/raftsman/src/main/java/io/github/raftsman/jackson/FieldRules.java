package io.github.raftsman.jackson;

import com.fasterxml.jackson.annotation.JsonInclude;
import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.Executable;
import java.lang.reflect.Field;
import java.lang.reflect.Member;
import java.lang.reflect.Parameter;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** The rules for null and missing fields that both versions of Jackson share. */
final class FieldRules {
    /** The types that read null as an empty collection, because Go writes one that way. */
    static final List<Class<?>> COLLECTIONS = Arrays.asList(Collection.class, List.class, Set.class, Map.class);

    private FieldRules() {}

    /** Returns whether a property may be missing. {@code parameter} is its position if the member is not a field. */
    static boolean isOptional(Class<?> type, JsonInclude include, Member member, int parameter) {
        if (type.getName().startsWith("java.util.Optional")
                || (include != null && include.value() != JsonInclude.Include.ALWAYS)) {
            return true;
        }
        if (member instanceof Field) {
            return isNullable((Field) member, ((Field) member).getAnnotatedType());
        }
        Parameter[] parameters = ((Executable) member).getParameters();
        // A getter without a setter can be a computed property.
        if (parameters.length == 0 || isNullable(parameters[parameter], parameters[parameter].getAnnotatedType())) {
            return true;
        }
        return Arrays.stream(member.getDeclaringClass().getDeclaredFields())
                .anyMatch(field -> member.getName().equalsIgnoreCase("set" + field.getName())
                        && isNullable(field, field.getAnnotatedType()));
    }

    private static boolean isNullable(AnnotatedElement... elements) {
        return Arrays.stream(elements)
                .flatMap(element -> Arrays.stream(element.getAnnotations()))
                .anyMatch(annotation ->
                        annotation.annotationType().getSimpleName().equals("Nullable"));
    }
}
