package io.github.raftsman;

/**
 * Unwinds a runner that was asked to stop. It extends {@link Error} so that {@code catch (Exception e)} lets it pass.
 * The execution cannot succeed, even if the runner catches it.
 */
public final class JobStoppedError extends Error {
    private static final long serialVersionUID = 1L;

    JobStoppedError(String reason) {
        super("the execution was stopped: " + reason);
    }
}
