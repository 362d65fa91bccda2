package io.github.raftsman;

/**
 * Authentication or authorization failed: the token is missing, invalid or lacks a permission. The message names the
 * missing variable or permission.
 */
public final class AccessException extends RaftsmanException {
    private static final long serialVersionUID = 1L;

    AccessException(String reason, String message, boolean retryable, boolean maybeDone, Throwable cause) {
        super(reason, message, retryable, maybeDone, cause);
    }
}
