package io.github.raftsman.lts;

import io.github.raftsman.internal.JsonReader;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Reads the fields of JobTracker responses and saved jobs. Objects are maps, arrays are lists, and scalars are strings,
 * so every long keeps its exact value.
 */
final class JsonFields {
    private static final Pattern DURATION_PART = Pattern.compile("([0-9.]+)(ms|s|m|h|d)");
    private static final List<String> UNITS = Arrays.asList("ms", "s", "m", "h", "d");
    private static final long[] UNITS_MS = {1, 1_000, 60_000, 3_600_000, 86_400_000};

    private JsonFields() {}

    static Map<String, Object> read(String text) {
        return map(JsonReader.readScalarsAsText(text));
    }

    static Map<String, Object> object(Map<String, Object> json, String name) {
        return map(json.get(name));
    }

    static List<Map<String, Object>> objects(Map<String, Object> json, String name) {
        List<Map<String, Object>> found = new ArrayList<>();
        if (json.get(name) instanceof List) {
            for (Object item : (List<?>) json.get(name)) {
                found.add(map(item));
            }
        }
        return found;
    }

    /** Returns a string, number or boolean field as text, or null if it is absent. */
    static String text(Map<String, Object> json, String name) {
        Object value = json.get(name);
        return value instanceof String ? (String) value : null;
    }

    static int number(Map<String, Object> json, String name) {
        String value = text(json, name);
        return value == null ? 0 : (int) Math.min(Long.parseLong(value), Integer.MAX_VALUE);
    }

    /**
     * Returns a duration field such as {@code 250ms}, {@code 1.5s} or {@code 1h30m} in milliseconds, or null if it is
     * absent.
     */
    static Long millis(Map<String, Object> json, String name) {
        String duration = text(json, name);
        if (duration == null) {
            return null;
        }
        double millis = 0;
        Matcher part = DURATION_PART.matcher(duration);
        while (part.find()) {
            millis += Double.parseDouble(part.group(1)) * UNITS_MS[UNITS.indexOf(part.group(2))];
        }
        return Math.round(millis);
    }

    @SuppressWarnings("unchecked")
    private static Map<String, Object> map(Object value) {
        return value instanceof Map ? (Map<String, Object>) value : Collections.<String, Object>emptyMap();
    }
}
