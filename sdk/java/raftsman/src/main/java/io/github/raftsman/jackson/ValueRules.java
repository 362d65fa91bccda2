package io.github.raftsman.jackson;

import java.lang.reflect.Field;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.format.DateTimeFormatter;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Locale;
import java.util.regex.Pattern;

/** The conversions in which both versions of Jackson silently lose information. */
final class ValueRules {
    /** The key of a reader's attribute. If it is set, every loss is an error. Otherwise only a wrong number is. */
    static final Object EXACT = new Object();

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

    /** Returns the primitive numbers of a {@code LogicalType}, for which each version of Jackson has its own class. */
    static List<Class<?>> primitiveNumbers(String logicalType) {
        if (logicalType.equals("Integer")) {
            return Arrays.asList(byte.class, short.class, int.class, long.class);
        }
        return logicalType.equals("Float") ? Arrays.asList(float.class, double.class) : Collections.emptyList();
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

    /** Returns why the text of a JSON number or string would become a wrong number, or null if it would not. */
    static String overflow(Class<?> type, String text) {
        double parsed = parse(type, text);
        boolean isByte = type == byte.class || type == Byte.class;
        return (isByte ? parsed > Byte.MAX_VALUE : Double.isInfinite(parsed)) ? outOfRange(type, text) : null;
    }

    /** Returns what the text of a JSON number or string would lose as this type, or null if it loses nothing. */
    static String loss(Class<?> type, String text, boolean isNumber) {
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
        return parse(type, text) == 0 ? outOfRange(type, text) : overflow(type, text);
    }

    /** Returns NaN if Jackson checks the range of the type itself, or if the text is not a number. */
    private static double parse(Class<?> type, String text) {
        try {
            if (type == float.class || type == Float.class) {
                return Float.parseFloat(text);
            }
            if (type == double.class || type == Double.class || type == byte.class || type == Byte.class) {
                return Double.parseDouble(text);
            }
            return Double.NaN;
        } catch (NumberFormatException leftToJackson) {
            return Double.NaN;
        }
    }

    /** Returns null if the text itself is zero or infinity. */
    private static String outOfRange(Class<?> type, String text) {
        return NOT_ZERO.matcher(text).matches()
                ? text + " is out of range for a " + type.getSimpleName().toLowerCase(Locale.ROOT)
                : null;
    }
}
