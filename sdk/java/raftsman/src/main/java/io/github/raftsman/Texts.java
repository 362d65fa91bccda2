package io.github.raftsman;

import io.github.raftsman.internal.JsonReader;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.regex.Pattern;

/** Converts strings. Java sends them as plain text, while other SDKs can send them as JSON strings. */
final class Texts {
    static final String MEDIA_TYPE = "text/plain; charset=utf-8";

    private static final Pattern JSON_TYPE = Pattern.compile("(?i)application/([^;]*\\+)?json\\s*(;.*)?");

    private Texts() {}

    static boolean isJsonType(String mediaType) {
        return JSON_TYPE.matcher(mediaType).matches();
    }

    /** Returns whether the text is a JSON object, array or string. */
    static boolean isJson(String text) {
        return parse(text, "{[\"") != null;
    }

    /** Returns the value of a JSON string, and any other text unchanged. */
    static String unquote(String text) {
        Object value = parse(text, "\"");
        return value == null ? text : (String) value;
    }

    /** Quotes only text that {@link #unquote} would change. */
    static String quoteIfAmbiguous(String text) {
        return parse(text, "\"") == null ? text : Json.write(text);
    }

    /** Returns null unless the text is JSON that starts with one of the given characters. */
    private static Object parse(String text, String firstCharacters) {
        String trimmed = text.trim();
        try {
            return trimmed.isEmpty() || firstCharacters.indexOf(trimmed.charAt(0)) < 0
                    ? null
                    : JsonReader.readExact(text);
        } catch (IllegalArgumentException notJson) {
            return null;
        }
    }

    static byte[] encode(String text) {
        byte[] bytes = text.getBytes(StandardCharsets.UTF_8);
        if (!new String(bytes, StandardCharsets.UTF_8).equals(text)) {
            throw failure("cannot encode the string as UTF-8 because it has a lone surrogate");
        }
        return bytes;
    }

    static String decode(byte[] bytes) {
        String text = new String(bytes, StandardCharsets.UTF_8);
        if (text.indexOf(0xFFFD) >= 0 && !Arrays.equals(text.getBytes(StandardCharsets.UTF_8), bytes)) {
            throw failure("cannot decode the bytes as a string because they are not UTF-8");
        }
        return text;
    }

    private static RaftsmanException failure(String problem) {
        return new RaftsmanException("CONVERSION_FAILED", problem + "; use byte[]", false, false, null);
    }
}
