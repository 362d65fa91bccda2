package io.github.raftsman;

/** The job, run or node group does not exist. It either never existed or was purged by retention cleanup. */
public final class NotFoundException extends RaftsmanException {
    private static final long serialVersionUID = 1L;

    NotFoundException(String reason, String message, boolean retryable, boolean maybeDone, Throwable cause) {
        super(reason, message, retryable, maybeDone, cause);
    }
}
