package com.github.ltsopensource.core.commons.utils;

import java.io.PrintWriter;
import java.io.StringWriter;
import java.util.Locale;
import java.util.UUID;

/** String helpers, most of which accept null. */
public final class StringUtils {
    private StringUtils() {}

    public static boolean isEmpty(String text) {
        return !hasLength(text);
    }

    /** Returns whether all of the strings are non-null and non-empty. */
    public static boolean isNotEmpty(String... texts) {
        for (String text : texts) {
            if (isEmpty(text)) {
                return false;
            }
        }
        return true;
    }

    public static boolean hasLength(String text) {
        return text != null && !text.isEmpty();
    }

    /** Returns whether the string contains a character other than whitespace. */
    public static boolean hasText(String text) {
        return text != null && !text.trim().isEmpty();
    }

    /** Returns a random UUID as 32 uppercase hexadecimal digits. */
    public static String generateUUID() {
        return UUID.randomUUID().toString().replace("-", "").toUpperCase(Locale.ROOT);
    }

    public static String replace(String text, String from, String to) {
        return replace(text, from, to, -1);
    }

    /** Replaces the first {@code max} occurrences, or all of them if {@code max} is negative. */
    public static String replace(String text, String from, String to, int max) {
        if (isEmpty(text) || isEmpty(from) || to == null) {
            return text;
        }
        StringBuilder changed = new StringBuilder();
        int done = 0;
        int at = text.indexOf(from);
        for (int left = max; at >= 0 && left != 0; left--) {
            changed.append(text, done, at).append(to);
            done = at + from.length();
            at = text.indexOf(from, done);
        }
        return changed.append(text.substring(done)).toString();
    }

    /** Replaces each {@code {}} placeholder with the next argument. */
    public static String format(String format, Object... arguments) {
        String text = format;
        StringBuilder done = new StringBuilder();
        for (Object argument : arguments) {
            int placeholder = text.indexOf("{}");
            if (placeholder < 0) {
                break;
            }
            done.append(text, 0, placeholder).append(argument);
            text = text.substring(placeholder + 2);
        }
        return done.append(text).toString();
    }

    /** Returns the exception with its stack trace. */
    public static String toString(Throwable e) {
        StringWriter text = new StringWriter();
        e.printStackTrace(new PrintWriter(text, true));
        return text.toString();
    }

    public static String toString(String msg, Throwable e) {
        return msg + "\n" + toString(e);
    }

    /** Concatenates the strings, skipping nulls. */
    public static String concat(String... texts) {
        StringBuilder all = new StringBuilder();
        for (String text : texts) {
            all.append(text == null ? "" : text);
        }
        return all.toString();
    }

    public static String trim(String text) {
        return text == null ? null : text.trim();
    }

    public static boolean isInteger(String text) {
        return text != null && text.matches("[0-9]+");
    }

    public static String toString(Object value) {
        return value == null ? null : value.toString();
    }

    public static String[] splitWithTrim(String text, String separator) {
        String[] parts = text.split(java.util.regex.Pattern.quote(separator));
        for (int i = 0; i < parts.length; i++) {
            parts[i] = parts[i].trim();
        }
        return parts;
    }

    public static String capitalize(String text) {
        return isEmpty(text) ? text : Character.toUpperCase(text.charAt(0)) + text.substring(1);
    }

    public static String uncapitalize(String text) {
        return isEmpty(text) ? text : Character.toLowerCase(text.charAt(0)) + text.substring(1);
    }
}
