package io.github.raftsman;

/**
 * Receives each failed execution of a TaskTracker, for example to send it to an error tracker; see
 * {@link TaskTracker.Builder#onFailure}. An implementation must be thread-safe.
 */
@FunctionalInterface
public interface FailureHook {
    /**
     * Called once for an execution that throws, returns a failure, cannot decode its payload or times out. It is not
     * called for one that is cancelled, terminated, interrupted by a drain, cut off from the cluster or parked.
     *
     * <p>The call is made on the job's thread after the middleware has returned, with the MDC of the failure. For a
     * job that stays blocked after its timeout, it is made on a new thread. The result waits for up to five seconds,
     * and then the hook is interrupted.
     *
     * @param failure the job and its error
     * @throws Exception on an error, which is logged and does not change the result
     */
    void onFailure(JobFailure failure) throws Exception;
}
