package io.github.raftsman;

import java.util.ArrayList;
import java.util.List;
import java.util.function.Function;

/**
 * Wraps submits and executions. Override the methods that you need, and register the instance with
 * {@link JobClient.Builder#middleware} and {@link TaskTracker.Builder#middleware}. The first one registered is
 * outermost. An implementation must be thread-safe.
 */
public interface JobMiddleware {
    /**
     * Changes or rejects one job before it is submitted. To reject it, throw an exception, which reaches the caller; no
     * job of the same batch is then submitted.
     *
     * @param job the job, with its kind's defaults and its encoded payload
     * @return the job to submit
     */
    default Job beforeSubmit(Job job) {
        return job;
    }

    /**
     * Wraps a whole submit. The default implementation calls {@link #beforeSubmit} for each job.
     *
     * @param jobs one job, or all jobs of a batch
     * @param next submits the jobs
     * @return one handle per job, in the same order
     */
    default List<SubmittedJob> submit(List<Job> jobs, Function<List<Job>, List<SubmittedJob>> next) {
        List<Job> changed = new ArrayList<>();
        for (Job job : jobs) {
            changed.add(beforeSubmit(job));
        }
        return next.apply(changed);
    }

    /**
     * Wraps an execution, including the decoding of its payload, on the job's thread.
     *
     * @param job the job's data and execution state
     * @param next runs the job; it never returns null, and it throws the exceptions that the runner throws. If the
     *     run waits, it returns a result for which {@link Result#isParked} is true.
     * @return the result to report
     * @throws Exception on an error, which is treated as if the runner had thrown it
     */
    default Result execute(JobContext job, JobRunner next) throws Exception {
        return next.run(job);
    }
}
