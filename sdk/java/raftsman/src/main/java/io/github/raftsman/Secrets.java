package io.github.raftsman;

import java.util.regex.Pattern;

/** Redacts tokens from messages, for example a token that was mistakenly passed as a file name. */
final class Secrets {
    private static final Pattern TOKEN = Pattern.compile("(rft_[^_\\s]+_)[0-9A-Fa-f]{8,}");

    private Secrets() {}

    static String redact(String text) {
        return text == null ? null : TOKEN.matcher(text).replaceAll("$1***");
    }

    /** Returns the cause, or null if its stack trace would contain a token. */
    static Throwable redact(Throwable cause) {
        for (Throwable current = cause; current != null; current = current.getCause()) {
            if (TOKEN.matcher(current.toString()).find()) {
                return null;
            }
        }
        return cause;
    }
}
