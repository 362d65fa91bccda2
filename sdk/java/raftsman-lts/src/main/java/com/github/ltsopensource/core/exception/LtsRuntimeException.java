package com.github.ltsopensource.core.exception;

/** A general runtime failure in the LTS adapter. */
public class LtsRuntimeException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    public LtsRuntimeException() {}

    public LtsRuntimeException(String message) {
        super(message);
    }

    public LtsRuntimeException(String message, Throwable cause) {
        super(message, cause);
    }

    public LtsRuntimeException(Throwable cause) {
        super(cause);
    }
}
