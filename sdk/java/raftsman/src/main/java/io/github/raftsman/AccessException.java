package io.github.raftsman;

import java.util.Collections;
import java.util.List;

/**
 * Authentication or authorization failed: the token is missing, invalid or lacks a permission. The message names the
 * missing variable or permission.
 */
public final class AccessException extends RaftsmanException {
    private static final long serialVersionUID = 1L;

    AccessException(String reason, String message, boolean retryable, boolean maybeDone, Throwable cause) {
        super(reason, message, retryable, maybeDone, cause);
    }

    /**
     * Returns the roles that permit the denied call.
     *
     * @return names such as {@code operator}; empty if the denial has another cause
     */
    public List<String> requiredRoles() {
        return response == null ? Collections.emptyList() : response.requiredRoles;
    }
}
