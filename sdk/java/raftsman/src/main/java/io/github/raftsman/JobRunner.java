package io.github.raftsman;

/** Executes jobs of one kind. A single instance is called concurrently, so it must be thread-safe. */
@FunctionalInterface
public interface JobRunner {
    /**
     * Executes a job once.
     *
     * <p>When the execution should stop, the thread is interrupted and {@link JobContext#isCancelled} returns true.
     *
     * @param job the job's data and execution state
     * @return the outcome; null means success without a result
     * @throws Exception on an unexpected error, which counts as {@link Action#EXECUTE_EXCEPTION} and is retried
     *     according to the job's retry policy
     */
    Result run(JobContext job) throws Exception;
}
