package com.github.ltsopensource.core.exception;

/** A cron expression is invalid. */
public class CronException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    public CronException() {}

    public CronException(String message) {
        super(message);
    }

    public CronException(String message, Throwable cause) {
        super(message, cause);
    }

    public CronException(Throwable cause) {
        super(cause);
    }
}
