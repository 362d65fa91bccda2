package io.github.raftsman;

/** The job did not finish within the caller's timeout. The job is not affected: wait again or cancel it. */
public final class JobTimeoutException extends RaftsmanException {
    private static final long serialVersionUID = 1L;

    JobTimeoutException(String message) {
        super("DEADLINE_EXCEEDED", message, true, false, null);
    }
}
