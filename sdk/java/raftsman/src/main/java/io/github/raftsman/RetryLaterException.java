package io.github.raftsman;

import java.time.Duration;

/** Thrown by a runner to end its execution as {@link Action#EXECUTE_LATER}. This uses one of the job's retries. */
public class RetryLaterException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    /** The requested delay, or null. */
    private final Duration retryAfter;

    /**
     * Creates the exception.
     *
     * @param message a human-readable reason
     * @param retryAfter the delay before the retry, or null to use the job's retry policy
     */
    public RetryLaterException(String message, Duration retryAfter) {
        super(message);
        this.retryAfter = retryAfter;
    }

    /**
     * Returns the requested delay.
     *
     * @return the delay, or null if the job's retry policy applies
     */
    public Duration retryAfter() {
        return retryAfter;
    }
}
