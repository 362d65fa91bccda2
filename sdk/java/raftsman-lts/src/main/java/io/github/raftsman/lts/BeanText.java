package io.github.raftsman.lts;

import java.lang.reflect.Array;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.Base64;
import java.util.Collection;
import java.util.Date;
import java.util.IdentityHashMap;
import java.util.Map;
import java.util.TreeMap;

/**
 * Serializes a Java bean as JSON in LTS's format: getters sorted by name, null values omitted, and dates as epoch
 * milliseconds.
 */
public final class BeanText {
    private final StringBuilder text = new StringBuilder();
    /** The objects that are currently being written. A circular reference is written as null. */
    private final Map<Object, Boolean> inProgress = new IdentityHashMap<>();

    private BeanText() {}

    public static String of(Object value) {
        BeanText writer = new BeanText();
        writer.write(value);
        return writer.text.toString();
    }

    private void write(Object value) {
        if (value == null || value instanceof Boolean || value instanceof Number) {
            text.append(value);
        } else if (value instanceof CharSequence || value instanceof Character || value instanceof Enum) {
            quote(value instanceof Enum ? ((Enum<?>) value).name() : value.toString());
        } else if (value instanceof Date) {
            text.append(((Date) value).getTime());
        } else if (value instanceof Class) {
            quote(((Class<?>) value).getName());
        } else if (value instanceof byte[]) {
            quote(Base64.getEncoder().encodeToString((byte[]) value));
        } else if (inProgress.put(value, true) != null) {
            text.append("null");
        } else {
            writeParts(value);
            inProgress.remove(value);
        }
    }

    private void writeParts(Object value) {
        if (value instanceof Map) {
            writeFields((Map<?, ?>) value);
        } else if (value instanceof Collection) {
            writeItems(((Collection<?>) value).toArray());
        } else if (value.getClass().isArray()) {
            writeItems(value);
        } else if (value.getClass().getName().startsWith("java.")) {
            quote(value.toString());
        } else {
            writeFields(getters(value));
        }
    }

    private void writeItems(Object array) {
        text.append('[');
        for (int i = 0; i < Array.getLength(array); i++) {
            text.append(i == 0 ? "" : ",");
            write(Array.get(array, i));
        }
        text.append(']');
    }

    private void writeFields(Map<?, ?> fields) {
        text.append('{');
        String comma = "";
        for (Map.Entry<?, ?> field : fields.entrySet()) {
            if (field.getValue() != null) {
                text.append(comma);
                quote(String.valueOf(field.getKey()));
                text.append(':');
                write(field.getValue());
                comma = ",";
            }
        }
        text.append('}');
    }

    static Map<String, Object> getters(Object bean) {
        Map<String, Object> found = new TreeMap<>();
        for (Method method : bean.getClass().getMethods()) {
            String name = property(method);
            if (name != null) {
                try {
                    method.setAccessible(true);
                    found.put(name, method.invoke(bean));
                } catch (ReflectiveOperationException | RuntimeException e) {
                    found.put(name, null); // Omit a property whose getter throws.
                }
            }
        }
        return found;
    }

    private static String property(Method method) {
        String name = method.getName();
        boolean isGetter = method.getParameterCount() == 0 && !Modifier.isStatic(method.getModifiers()) && method.getDeclaringClass() != Object.class;
        int prefix = name.startsWith("get") ? 3 : name.startsWith("is") && method.getReturnType() == boolean.class ? 2 : name.length();
        return isGetter && prefix < name.length() ? Character.toLowerCase(name.charAt(prefix)) + name.substring(prefix + 1) : null;
    }

    private void quote(String value) {
        text.append('"');
        for (int i = 0; i < value.length(); i++) {
            char c = value.charAt(i);
            int escaped = "\"\\\n\r\t".indexOf(c);
            if (escaped >= 0) {
                text.append('\\').append("\"\\nrt".charAt(escaped));
            } else if (c < ' ') {
                text.append(String.format("\\u%04x", (int) c));
            } else {
                text.append(c);
            }
        }
        text.append('"');
    }
}
