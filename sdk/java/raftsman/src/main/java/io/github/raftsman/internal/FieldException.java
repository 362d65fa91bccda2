package io.github.raftsman.internal;

import java.io.IOException;

/** A field of a payload or result cannot be decoded. The message starts with its name. This is not public API. */
public final class FieldException extends IOException {
    private static final long serialVersionUID = 1;

    public FieldException(String field, String problem, Throwable cause) {
        super("field \"" + field + "\": " + problem, cause);
    }
}
