package io.github.raftsman.internal;

import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Parses JSON. Non-string values of {@code payload} and {@code result} fields and of checkpoints are preserved
 * verbatim, because they are user data whose bytes must not change. Shared by Raftsman's modules; not an API for
 * applications.
 */
public final class JsonReader {
    /** Deeper than any response from a JobTracker. */
    private static final int DEPTH_MAX = 64;

    private final String json;
    private final Scalars scalars;
    private int position;
    private int depth;
    private boolean isInCheckpoint;

    /** A JSON value that is preserved as source text. */
    public static final class Verbatim {
        public final String json;

        public Verbatim(String json) {
            this.json = json;
        }

        @Override
        public boolean equals(Object other) {
            return other instanceof Verbatim && json.equals(((Verbatim) other).json);
        }

        @Override
        public int hashCode() {
            return json.hashCode();
        }
    }

    private enum Scalars {
        TYPED,
        EXACT,
        TEXT
    }

    private JsonReader(String json, Scalars scalars) {
        this.json = json;
        this.scalars = scalars;
    }

    /**
     * Parses exactly one value. Objects become maps, arrays become lists, and numbers become longs or doubles.
     *
     * @throws IllegalArgumentException if the text is not valid JSON
     */
    public static Object read(String json) {
        return new JsonReader(json, Scalars.TYPED).readDocument();
    }

    /** Parses like {@link #read}, but returns numbers, booleans and verbatim values as their source text. */
    public static Object readScalarsAsText(String json) {
        return new JsonReader(json, Scalars.TEXT).readDocument();
    }

    /** Parses an application's JSON, in which no name is special. Numbers become {@link BigDecimal}s. */
    public static Object readExact(String json) {
        return new JsonReader(json, Scalars.EXACT).readDocument();
    }

    private Object readDocument() {
        Object value = value();
        if (peek() != 0) {
            throw syntaxError();
        }
        return value;
    }

    private IllegalArgumentException syntaxError() {
        return new IllegalArgumentException("invalid JSON at character " + position);
    }

    /** Skips whitespace and returns the next character, or 0 at the end of the input. */
    private char peek() {
        while (position < json.length()) {
            char c = json.charAt(position);
            if (c != ' ' && c != '\n' && c != '\r' && c != '\t') {
                return c;
            }
            position++;
        }
        return 0;
    }

    private boolean skip(char expected) {
        boolean isPresent = peek() == expected;
        position += isPresent ? 1 : 0;
        return isPresent;
    }

    private void expect(char expected) {
        if (!skip(expected)) {
            throw syntaxError();
        }
    }

    private Object value() {
        switch (peek()) {
            case '{':
                return object();
            case '[':
                return list();
            case '"':
                return text();
            case 't':
                return literal("true", true);
            case 'f':
                return literal("false", false);
            case 'n':
                return literal("null", null);
            default:
                return number();
        }
    }

    private Object literal(String literal, Object value) {
        if (!json.startsWith(literal, position)) {
            throw syntaxError();
        }
        position += literal.length();
        return value == null ? null : scalar(literal, value);
    }

    private Object scalar(String source, Object typed) {
        return scalars == Scalars.TEXT ? source : typed;
    }

    private void enter() {
        if (++depth > DEPTH_MAX) {
            throw syntaxError();
        }
        position++;
    }

    private Map<String, Object> object() {
        enter();
        Map<String, Object> object = new LinkedHashMap<>();
        if (!skip('}')) {
            do {
                if (peek() != '"') {
                    throw syntaxError();
                }
                String name = text();
                expect(':');
                if (depth == 1) {
                    isInCheckpoint = name.equals("checkpoint") || name.equals("checkpoints");
                }
                boolean isBytes =
                        name.equals("payload") || name.equals("result") || (isInCheckpoint && name.equals("value"));
                object.put(name, isBytes && scalars != Scalars.EXACT && peek() != '"' ? verbatim() : value());
            } while (skip(','));
            expect('}');
        }
        depth--;
        return object;
    }

    private List<Object> list() {
        enter();
        List<Object> list = new ArrayList<>();
        if (!skip(']')) {
            do {
                list.add(value());
            } while (skip(','));
            expect(']');
        }
        depth--;
        return list;
    }

    /** Captures the source text of a value of any depth without parsing it. */
    private Object verbatim() {
        int start = position;
        int nesting = 0;
        while (position < json.length()) {
            char c = json.charAt(position);
            if (nesting == 0 && (c == ',' || c == '}' || c == ']')) {
                break;
            }
            if (c == '"') {
                text();
                continue;
            }
            if (c == '{' || c == '[') {
                nesting++;
            } else if (c == '}' || c == ']') {
                nesting--;
            }
            position++;
        }
        String source = json.substring(start, position).trim();
        return scalar(source, new Verbatim(source));
    }

    private Object number() {
        int start = position;
        boolean isInteger = true;
        while (position < json.length() && "+-0123456789.eE".indexOf(json.charAt(position)) >= 0) {
            char c = json.charAt(position++);
            isInteger &= c != '.' && c != 'e' && c != 'E';
        }
        String digits = json.substring(start, position);
        try {
            if (scalars == Scalars.EXACT) {
                return new BigDecimal(digits);
            }
            // Numbers that may not fit in a long are rounded to a double. No field that the SDK reads is that large.
            boolean fits = isInteger && digits.length() < 19;
            return scalar(digits, fits ? (Object) Long.valueOf(digits) : (Object) Double.valueOf(digits));
        } catch (NumberFormatException e) {
            position = start;
            throw syntaxError();
        }
    }

    private String text() {
        int start = ++position;
        int end = start;
        while (end < json.length() && json.charAt(end) != '"' && json.charAt(end) != '\\') {
            end++;
        }
        position = end;
        if (end < json.length() && json.charAt(end) == '"') {
            position++;
            return json.substring(start, end);
        }
        StringBuilder text = new StringBuilder(json.substring(start, end));
        while (position < json.length()) {
            char c = json.charAt(position++);
            if (c == '"') {
                return text.toString();
            }
            text.append(c == '\\' ? escaped() : c);
        }
        throw syntaxError();
    }

    private char escaped() {
        char c = position < json.length() ? json.charAt(position++) : 0;
        switch (c) {
            case 'n':
                return '\n';
            case 't':
                return '\t';
            case 'r':
                return '\r';
            case 'b':
                return '\b';
            case 'f':
                return '\f';
            case 'u':
                return unicode();
            case '"':
            case '\\':
            case '/':
                return c;
            default:
                throw syntaxError();
        }
    }

    private char unicode() {
        if (position + 4 > json.length()) {
            throw syntaxError();
        }
        int code = 0;
        for (int i = 0; i < 4; i++) {
            int digit = Character.digit(json.charAt(position++), 16);
            if (digit < 0) {
                throw syntaxError();
            }
            code = code * 16 + digit;
        }
        return (char) code;
    }
}
