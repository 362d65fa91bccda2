package io.github.raftsman;

/**
 * Executes the job that the cluster creates when a run has failed for good, even with a crashed worker. A single
 * instance is called concurrently, so it must be thread-safe.
 *
 * @param <P> the payload type
 * @see TaskTracker.Builder#failureHandler
 */
@FunctionalInterface
public interface FailureHandler<P> {
    /**
     * Handles a failed run. It can be called more than once for a run.
     *
     * @param payload the payload of the failed run
     * @param failure the failed run, and why it failed
     * @param job the handler's own job, which has the params of the failed run
     * @throws Exception on an error, which is retried
     */
    void handle(P payload, RunFailure failure, JobContext job) throws Exception;
}
