package io.github.raftsman;

import io.github.raftsman.internal.JsonReader;
import io.github.raftsman.internal.JsonReader.Verbatim;
import java.nio.charset.StandardCharsets;
import java.time.DateTimeException;
import java.time.Duration;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Accessors and formats for the HTTP API's JSON. Objects are maps, arrays are lists, and numbers are {@link Long} or
 * {@link Double}.
 *
 * <p>Payloads and results are bytes. A JSON string represents its UTF-8 encoding. Any other value represents its own
 * source text, which is preserved as {@link Verbatim}.
 */
final class Json {
    private static final List<String> UNITS = Arrays.asList("ms", "s", "m", "h", "d");
    private static final long[] UNITS_MS = {1, 1_000, 60_000, 3_600_000, 86_400_000};
    private static final Pattern DURATION_PART = Pattern.compile("([0-9]+(?:\\.[0-9]+)?)(ms|s|m|h|d)");

    private Json() {}

    static String write(Object value) {
        return JsonWriter.write(value);
    }

    /**
     * Parses a JSON object.
     *
     * @throws IllegalArgumentException if the text is not a valid JSON object
     */
    static Map<String, Object> read(String json) {
        return asObject(JsonReader.read(json));
    }

    @SuppressWarnings("unchecked")
    private static Map<String, Object> asObject(Object value) {
        if (value instanceof Map) {
            return (Map<String, Object>) value;
        }
        throw new IllegalArgumentException("expected a JSON object");
    }

    /** Returns an object field, or an empty map if it is absent. */
    static Map<String, Object> object(Map<String, Object> json, String field) {
        Object value = json.get(field);
        return value instanceof Map ? asObject(value) : Collections.<String, Object>emptyMap();
    }

    /** Returns a field that is an array of objects, or an empty list if it is absent. */
    static List<Map<String, Object>> objects(Map<String, Object> json, String field) {
        Object value = json.get(field);
        List<Map<String, Object>> objects = new ArrayList<>();
        if (value instanceof List) {
            for (Object item : (List<?>) value) {
                objects.add(asObject(item));
            }
        }
        return objects;
    }

    /** Returns an array field as an unmodifiable list of strings, which is empty if the field is absent. */
    static List<String> strings(Map<String, Object> json, String field) {
        Object value = json.get(field);
        List<String> strings = new ArrayList<>();
        if (value instanceof List) {
            for (Object item : (List<?>) value) {
                strings.add(String.valueOf(item));
            }
        }
        return Collections.unmodifiableList(strings);
    }

    static String text(Map<String, Object> json, String field, String defaultValue) {
        Object value = json.get(field);
        return value == null ? defaultValue : value.toString();
    }

    /** Returns an object field as an unmodifiable map of strings. */
    static Map<String, String> stringMap(Map<String, Object> json, String field) {
        Map<String, String> strings = new LinkedHashMap<>();
        for (Map.Entry<String, Object> entry : object(json, field).entrySet()) {
            strings.put(entry.getKey(), String.valueOf(entry.getValue()));
        }
        return Collections.unmodifiableMap(strings);
    }

    /** Returns an integer field, which may be encoded as a number or a string. */
    static long number(Map<String, Object> json, String field, long defaultValue) {
        Object value = json.get(field);
        if (value instanceof Number) {
            return ((Number) value).longValue();
        }
        return value == null ? defaultValue : Long.parseUnsignedLong(value.toString());
    }

    /** Returns an integer field, or null if it is absent. */
    static Integer optionalInt(Map<String, Object> json, String field) {
        return json.get(field) == null ? null : Integer.valueOf((int) number(json, field, 0));
    }

    /** Returns a copy without the values that the cluster writes for unset strings, flags and enums. */
    static Map<String, Object> withoutUnset(Map<String, Object> json) {
        Map<String, Object> copy = new LinkedHashMap<>(json);
        copy.values()
                .removeIf(value -> value == null
                        || "".equals(value)
                        || Boolean.FALSE.equals(value)
                        || value.toString().endsWith("UNSPECIFIED"));
        return copy;
    }

    /** Returns an enum field, or {@code unknown} if this version does not recognize the name. */
    static <E extends Enum<E>> E enumValue(Class<E> type, Map<String, Object> json, String field, E unknown) {
        String name = text(json, field, "");
        for (E known : type.getEnumConstants()) {
            if (known.name().equals(name)) {
                return known;
            }
        }
        return unknown;
    }

    /**
     * Returns a payload or result field as bytes, preferring its {@code _base64} form. Returns null if it is absent.
     */
    static byte[] bytes(Map<String, Object> json, String field) {
        Object exact = json.get(field + "_base64");
        if (exact != null) {
            return Base64.getDecoder().decode(exact.toString());
        }
        Object readable = json.get(field);
        if (readable == null) {
            return null;
        }
        String text = readable instanceof Verbatim ? ((Verbatim) readable).json : readable.toString();
        return text.getBytes(StandardCharsets.UTF_8);
    }

    static String base64(byte[] bytes) {
        return Base64.getEncoder().encodeToString(bytes);
    }

    static String time(Instant at) {
        return at.truncatedTo(ChronoUnit.MILLIS).toString();
    }

    /** Returns a timestamp field, or null if it is absent. */
    static Instant instant(Map<String, Object> json, String field) {
        Object value = json.get(field);
        try {
            return value == null ? null : OffsetDateTime.parse(value.toString()).toInstant();
        } catch (DateTimeException e) {
            throw new IllegalArgumentException("invalid timestamp in " + field + ": " + value, e);
        }
    }

    /** Formats a duration in whole milliseconds. A nonzero duration below 1 ms is rounded up to 1 ms. */
    static String duration(Duration duration) {
        boolean isShort = duration.toMillis() == 0 && !duration.isZero();
        return (isShort ? 1 : duration.toMillis()) + "ms";
    }

    /** Returns a duration field such as {@code 250ms}, {@code 1.5s} or {@code 1h30m}, or null if it is absent. */
    static Duration duration(Map<String, Object> json, String field) {
        Object value = json.get(field);
        return value == null ? null : parseDuration(value.toString());
    }

    static Duration parseDuration(String text) {
        Matcher parts = DURATION_PART.matcher(text);
        long ms = 0;
        int at = 0;
        while (at < text.length() && parts.find(at) && parts.start() == at) {
            ms += Math.round(Double.parseDouble(parts.group(1)) * UNITS_MS[UNITS.indexOf(parts.group(2))]);
            at = parts.end();
        }
        if (at == 0 || at < text.length()) {
            throw new IllegalArgumentException("invalid duration: " + text);
        }
        return Duration.ofMillis(ms);
    }
}
