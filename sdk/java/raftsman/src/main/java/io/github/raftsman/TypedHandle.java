package io.github.raftsman;

import java.time.Duration;

/**
 * A reference to a job whose result has a known type.
 *
 * @param <R> the result type
 */
public final class TypedHandle<R> extends JobHandle {
    private final JobDefinition<?, R> definition;
    private final Payloads payloads;
    private final Outcome outcome;

    TypedHandle(JobClient client, String jobId, Outcome outcome, JobDefinition<?, R> definition, Payloads payloads) {
        super(client, "/v1/jobs/" + Ids.encodePathSegment(jobId), jobId);
        this.outcome = outcome;
        this.definition = definition;
        this.payloads = payloads;
    }

    /** Creates the handle of a job in the outbox. */
    TypedHandle(JobDefinition<?, R> definition, Payloads payloads) {
        super(null);
        this.outcome = Outcome.IN_OUTBOX;
        this.definition = definition;
        this.payloads = payloads;
    }

    /**
     * Returns the outcome of the submit.
     *
     * @return ACCEPTED, EXISTS, REPLACED or IN_OUTBOX, or UNKNOWN for a handle that was created from a job id
     */
    public Outcome outcome() {
        return outcome;
    }

    /**
     * Returns whether the submit created the job.
     *
     * @return false if a job with this task id was already active
     */
    public boolean isCreated() {
        requireInCluster();
        return outcome == Outcome.ACCEPTED;
    }

    /**
     * Waits without a time limit until the job has succeeded.
     *
     * @return the decoded result
     * @throws JobFailedException if the job ended in another state
     * @throws RaftsmanException if the result cannot be decoded, or is JSON that was truncated at the size limit
     */
    public R get() {
        return payloads.decodeResult(result().orThrow().bytes(), definition);
    }

    /**
     * Waits until the job has succeeded.
     *
     * @param timeout the longest time to wait
     * @return the decoded result
     * @throws JobFailedException if the job ended in another state
     * @throws RaftsmanException if the result cannot be decoded, or is JSON that was truncated at the size limit
     * @throws JobTimeoutException if the job does not finish in time; the job itself is not affected
     */
    public R get(Duration timeout) {
        return payloads.decodeResult(result(timeout).orThrow().bytes(), definition);
    }
}
