package io.github.raftsman;

/** Thrown by a runner to end its run as {@link Action#EXECUTE_FAILED}, without a retry. */
public class PermanentFailureException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    /**
     * Creates the exception.
     *
     * @param message the run's error
     */
    public PermanentFailureException(String message) {
        super(message);
    }

    /**
     * Creates the exception with a cause, which appears in the application's log.
     *
     * @param message the run's error
     * @param cause the underlying failure
     */
    public PermanentFailureException(String message, Throwable cause) {
        super(message, cause);
    }
}
