package io.github.raftsman;

/**
 * Executes the jobs of a {@link JobDefinition}. A single instance is called concurrently, so it must be thread-safe.
 *
 * @param <P> the payload type
 * @param <R> the result type
 */
@FunctionalInterface
public interface TypedRunner<P, R> {
    /**
     * Executes a job once.
     *
     * @param payload the decoded payload
     * @param job the job's other data and execution state
     * @return the result, which may have at most 65,536 bytes when it is encoded
     * @throws Exception on an error, which is retried according to the job's retry policy; see also
     *     {@link PermanentFailureException} and {@link RetryLaterException}
     */
    R run(P payload, JobContext job) throws Exception;
}
