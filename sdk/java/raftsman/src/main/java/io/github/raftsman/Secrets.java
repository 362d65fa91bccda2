package io.github.raftsman;

import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Set;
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
        // The causes of an application's exception can form a cycle.
        Set<Throwable> seen = Collections.newSetFromMap(new IdentityHashMap<>());
        for (Throwable current = cause; current != null && seen.add(current); current = current.getCause()) {
            if (TOKEN.matcher(current.toString()).find()) {
                return null;
            }
        }
        return cause;
    }
}
