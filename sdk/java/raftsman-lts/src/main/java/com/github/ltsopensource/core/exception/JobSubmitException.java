package com.github.ltsopensource.core.exception;

/** A job has an invalid field, or the client has not been started. */
public class JobSubmitException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    public JobSubmitException() {}

    public JobSubmitException(String message) {
        super(message);
    }

    public JobSubmitException(String message, Throwable cause) {
        super(message, cause);
    }

    public JobSubmitException(Throwable cause) {
        super(cause);
    }
}
