package com.github.ltsopensource.spring.tasktracker;

/** No runner method matches a job. */
public class JobDispatchException extends Exception {
    private static final long serialVersionUID = 1L;

    public JobDispatchException() {}

    public JobDispatchException(String message) {
        super(message);
    }

    public JobDispatchException(String message, Throwable cause) {
        super(message, cause);
    }

    public JobDispatchException(Throwable cause) {
        super(cause);
    }
}
