package io.github.raftsman;

/** The request conflicts with existing state, such as an active job with the same task id. Nothing was changed. */
public final class ConflictException extends RaftsmanException {
    private static final long serialVersionUID = 1L;

    ConflictException(String reason, String message, boolean retryable, boolean maybeDone, Throwable cause) {
        super(reason, message, retryable, maybeDone, cause);
    }
}
