package io.github.raftsman;

import java.util.Collection;
import java.util.Collections;
import java.util.function.UnaryOperator;

/**
 * Submits jobs in one database transaction; see {@link JobClient#inTransaction}. Each job gets the defaults of a direct
 * submit, passes through the middleware and becomes one row of the {@link Outbox}. The cluster creates the job after
 * the commit, so there is no handle, and no idempotency key is needed.
 */
public final class TransactionSubmitter {
    private final JobClient client;
    private final Object transaction;

    TransactionSubmitter(JobClient client, Object transaction) {
        this.client = client;
        this.transaction = transaction;
    }

    /**
     * Submits a job.
     *
     * @param job the job to submit
     * @throws InvalidRequestException if a field is invalid
     */
    public void submit(Job job) {
        submitAll(Collections.singletonList(job));
    }

    /**
     * Submits a typed job with its default options.
     *
     * @param <P> the payload type
     * @param definition the job's definition
     * @param payload the payload, or null for {@code Void}
     * @throws InvalidRequestException if a field is invalid
     */
    public <P> void submit(JobDefinition<P, ?> definition, P payload) {
        submit(definition, payload, UnaryOperator.identity());
    }

    /**
     * Submits a typed job with options that override its defaults.
     *
     * @param <P> the payload type
     * @param definition the job's definition
     * @param payload the payload, or null for {@code Void}
     * @param options a function such as {@code job -> job.taskId("ship-7")}
     * @throws InvalidRequestException if a field is invalid
     */
    public <P> void submit(JobDefinition<P, ?> definition, P payload, UnaryOperator<Job> options) {
        submit(options.apply(definition.job(payload, client.payloads())));
    }

    /**
     * Submits jobs in order.
     *
     * @param jobs any number of jobs
     * @throws InvalidRequestException if any job is invalid; no row has then been inserted
     */
    public void submitAll(Collection<Job> jobs) {
        client.submitToOutbox(transaction, jobs);
    }
}
