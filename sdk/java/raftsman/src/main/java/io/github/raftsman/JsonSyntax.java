package io.github.raftsman;

import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Recognizes JSON exactly as RFC 8259 defines it, at any depth. The SDK's parser is more lenient than the cluster's, so
 * it cannot decide which text is safe to embed in a request.
 */
final class JsonSyntax {
    private static final Pattern LITERAL =
            Pattern.compile("true|false|null|-?(?:0|[1-9][0-9]*)(?:\\.[0-9]+)?(?:[eE][+-]?[0-9]+)?");
    private static final Pattern ESCAPE = Pattern.compile("\\\\(?:[\"\\\\/bfnrt]|u[0-9a-fA-F]{4})");

    private final String text;
    private int position;

    private JsonSyntax(String text) {
        this.text = text;
    }

    /** Returns whether the text is one object or array, without surrounding white space. */
    static boolean isObjectOrArray(String text) {
        return (text.startsWith("{") || text.startsWith("[")) && new JsonSyntax(text).isOneValue();
    }

    private boolean isOneValue() {
        // The closing bracket of each open container.
        StringBuilder open = new StringBuilder();
        while (true) {
            boolean isInObject = open.length() > 0 && open.charAt(open.length() - 1) == '}';
            if (isInObject && !(skip('"') && skipRestOfString() && skip(':'))) {
                return false;
            }
            if (skip('{') || skip('[')) {
                char closing = text.charAt(position - 1) == '{' ? '}' : ']';
                if (!skip(closing)) {
                    open.append(closing);
                    continue;
                }
            } else if (!(skip('"') ? skipRestOfString() : skip(LITERAL))) {
                return false;
            }
            while (open.length() > 0 && skip(open.charAt(open.length() - 1))) {
                open.setLength(open.length() - 1);
            }
            if (open.length() == 0) {
                return position == text.length();
            }
            if (!skip(',')) {
                return false;
            }
        }
    }

    private boolean skipRestOfString() {
        while (position < text.length() && text.charAt(position) >= ' ') {
            if (text.charAt(position) == '\\') {
                if (!skip(ESCAPE)) {
                    return false;
                }
            } else if (text.charAt(position++) == '"') {
                return true;
            }
        }
        return false;
    }

    /** Skips white space, and then the character if it is next. */
    private boolean skip(char expected) {
        while (position < text.length() && " \t\r\n".indexOf(text.charAt(position)) >= 0) {
            position++;
        }
        boolean isNext = position < text.length() && text.charAt(position) == expected;
        position += isNext ? 1 : 0;
        return isNext;
    }

    private boolean skip(Pattern token) {
        Matcher matcher = token.matcher(text).region(position, text.length());
        boolean isNext = matcher.lookingAt();
        position = isNext ? matcher.end() : position;
        return isNext;
    }
}
