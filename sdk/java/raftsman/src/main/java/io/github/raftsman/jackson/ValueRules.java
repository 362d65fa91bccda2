package io.github.raftsman.jackson;

import java.lang.reflect.Field;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.format.DateTimeFormatter;
import java.util.Arrays;
import java.util.List;
import java.util.regex.Pattern;

/** The conversions in which both versions of Jackson silently lose information. */
final class ValueRules {
    /** A {@code byte[]} is absent because it is binary data, which other languages write as numbers up to 255. */
    private static final List<Class<?>> CHECKED = Arrays.asList(
            byte.class,
            Byte.class,
            boolean.class,
            Boolean.class,
            float.class,
            Float.class,
            double.class,
            Double.class,
            LocalDate.class,
            LocalDateTime.class,
            boolean[].class,
            short[].class,
            int[].class,
            long[].class,
            float[].class,
            double[].class);

    private static final Pattern NOT_ZERO = Pattern.compile("[-+]?[0.]*+[1-9].*");
    private static final Pattern MIDNIGHT = Pattern.compile(".*T[0:.]+");

    private ValueRules() {}

    /** An application's own deserializer is never checked. */
    static boolean isChecked(Class<?> type, Object deserializer) {
        String name = deserializer.getClass().getName();
        return CHECKED.contains(type)
                && (name.startsWith("com.fasterxml.jackson.") || name.startsWith("tools.jackson."));
    }

    static boolean isTime(Class<?> type) {
        return type == LocalDate.class || type == LocalDateTime.class;
    }

    /** Returns whether a deserializer for times has a format from the application. Jackson has no getter for it. */
    static boolean hasOwnFormat(Object deserializer) {
        for (Class<?> type = deserializer.getClass(); type != null; type = type.getSuperclass()) {
            for (Field field : type.getDeclaredFields()) {
                if (field.getName().equals("_formatter")) {
                    try {
                        field.setAccessible(true);
                        return !Arrays.<Object>asList(
                                        DateTimeFormatter.ISO_LOCAL_DATE, DateTimeFormatter.ISO_LOCAL_DATE_TIME)
                                .contains(field.get(deserializer));
                    } catch (IllegalAccessException | RuntimeException inaccessible) {
                        return true;
                    }
                }
            }
        }
        return true;
    }

    /** Returns what the text of a JSON number or string would lose as this type, or null if it loses nothing. */
    static String loss(Class<?> type, String text, boolean isNumber) {
        try {
            if (type == byte.class || type == Byte.class) {
                return Double.parseDouble(text) > Byte.MAX_VALUE ? text + " is out of range for a byte" : null;
            }
            if (type == float.class || type == Float.class) {
                return isOutOfRange(Float.parseFloat(text), text) ? text + " is out of range for a float" : null;
            }
            if (type == double.class || type == Double.class) {
                return isOutOfRange(Double.parseDouble(text), text) ? text + " is out of range for a double" : null;
            }
        } catch (NumberFormatException leftToJackson) {
            return null;
        }
        if (type == boolean.class || type == Boolean.class) {
            return isNumber && !text.equals("0") && !text.equals("1") ? text + " is not a boolean" : null;
        }
        if (isTime(type) && text.endsWith("Z")) {
            return text + " would lose its zone in a " + type.getSimpleName() + "; declare an OffsetDateTime";
        }
        if (type == LocalDate.class
                && text.contains("T")
                && !MIDNIGHT.matcher(text).matches()) {
            return text + " would lose its time in a LocalDate; declare a LocalDateTime";
        }
        return null;
    }

    private static boolean isOutOfRange(double parsed, String text) {
        return (parsed == 0 || Double.isInfinite(parsed))
                && NOT_ZERO.matcher(text).matches();
    }
}
