package io.github.raftsman;

/** No JobTracker was reachable or able to accept the request within the request timeout. Retry later. */
public final class UnavailableException extends RaftsmanException {
    private static final long serialVersionUID = 1L;

    UnavailableException(String reason, String message, boolean retryable, boolean maybeDone, Throwable cause) {
        super(reason, message, retryable, maybeDone, cause);
    }
}
