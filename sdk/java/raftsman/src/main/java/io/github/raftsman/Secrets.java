package io.github.raftsman;

import java.util.regex.Pattern;

/** Keeps tokens out of messages, such as a token that was given in place of a file name. */
final class Secrets {
    private static final Pattern TOKEN = Pattern.compile("(rft_[^_\\s]+_)[0-9A-Fa-f]{8,}");

    private Secrets() {}

    static String redact(String text) {
        return text == null ? null : TOKEN.matcher(text).replaceAll("$1***");
    }

    /** The cause, or null if its stack trace would print a token. */
    static Throwable redact(Throwable cause) {
        for (Throwable link = cause; link != null; link = link.getCause()) {
            if (TOKEN.matcher(link.toString()).find()) {
                return null;
            }
        }
        return cause;
    }
}
