package io.github.raftsman.jackson;

import com.fasterxml.jackson.annotation.JsonInclude;
import io.github.raftsman.internal.FieldException;
import java.io.IOException;
import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.Executable;
import java.lang.reflect.Field;
import java.lang.reflect.Member;
import java.lang.reflect.Parameter;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.regex.Pattern;

/** The rules for missing fields and for error messages that both versions of Jackson share. */
final class FieldRules {
    /** Matches Jackson's advice on its own settings, which would only hide the problem. */
    private static final Pattern ADVICE =
            Pattern.compile(" \\((?:but|set|enable|disable) [^()]*(?:Coercion|Feature)[^()]*\\)");

    private FieldRules() {}

    /** Describes a value that does not fit its type. {@code path} is empty or has a form such as {@code .lines[0].id}. */
    static IOException mismatch(String path, String jacksonMessage, Exception cause) {
        String problem = ADVICE.matcher(String.valueOf(jacksonMessage)).replaceAll("");
        return path.isEmpty()
                ? new IOException(problem, cause)
                : new FieldException(path.startsWith(".") ? path.substring(1) : path, problem, cause);
    }

    /** Formats one step of a path, which has either a name or an index. */
    static String step(String name, int index) {
        return name != null ? "." + name : index >= 0 ? "[" + index + "]" : "";
    }

    /** Jackson does not call a class's deserializer for a top-level null, so its field check would miss it. */
    static void rejectNull(byte[] json) throws IOException {
        if (new String(json, StandardCharsets.ISO_8859_1).trim().equals("null")) {
            throw new IOException("it is null, so all of its fields are missing");
        }
    }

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
