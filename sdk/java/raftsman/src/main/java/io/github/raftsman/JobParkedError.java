package io.github.raftsman;

/**
 * Unwinds a runner whose run has begun to wait. It is not a failure, and extends {@link Error} only so that
 * {@code catch (Exception e)} lets it pass. The run waits even if the runner catches it.
 */
public final class JobParkedError extends Error {
    private static final long serialVersionUID = 1L;

    JobParkedError() {
        super("the run is parked and continues later; do not catch this error", null, false, false);
    }
}
