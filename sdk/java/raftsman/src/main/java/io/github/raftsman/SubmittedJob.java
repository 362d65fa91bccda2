package io.github.raftsman;

/** The handle of a submitted job, with the outcome of the submission. */
public final class SubmittedJob extends JobHandle {
    private final Outcome outcome;
    private final long revision;
    private final boolean isUnchanged;
    private final RaftsmanException rejection;

    SubmittedJob(
            JobClient client,
            String jobId,
            Outcome outcome,
            long revision,
            boolean isUnchanged,
            RaftsmanException rejection) {
        super(client, "/v1/jobs/" + Ids.encodePathSegment(jobId), jobId);
        this.outcome = outcome;
        this.revision = revision;
        this.isUnchanged = isUnchanged;
        this.rejection = rejection;
    }

    private SubmittedJob(String jobId, Outcome outcome) {
        super(jobId);
        this.outcome = outcome;
        this.revision = 0;
        this.isUnchanged = false;
        this.rejection = null;
    }

    /** Returns what the caller gets for an outbox row. */
    static SubmittedJob inOutbox() {
        return new SubmittedJob(null, Outcome.IN_OUTBOX);
    }

    /** Returns what middleware gets for an outbox row. It has an empty job id, so that logging it does not fail. */
    static SubmittedJob acceptedRow() {
        return new SubmittedJob("", Outcome.ACCEPTED);
    }

    private void requireResponse() {
        if (outcome == Outcome.IN_OUTBOX) {
            requireInCluster();
        }
    }

    /**
     * Returns the outcome of the submission.
     *
     * @return ACCEPTED, EXISTS, REPLACED or IN_OUTBOX; for a job in a batch, also REFUSED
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
        requireResponse();
        return outcome == Outcome.ACCEPTED;
    }

    /**
     * Returns the job's revision number.
     *
     * @return 1 for a new job
     */
    public long revision() {
        requireResponse();
        return revision;
    }

    /**
     * Returns whether an identical periodic job already existed, so that nothing changed.
     *
     * @return false unless the outcome is REPLACED
     */
    public boolean isUnchanged() {
        requireResponse();
        return isUnchanged;
    }

    /**
     * Returns the error with which this job of a batch was rejected.
     *
     * @return the error, or null unless the outcome is REFUSED
     */
    public RaftsmanException rejection() {
        return rejection;
    }

    /**
     * Returns the job id.
     *
     * @return an id such as {@code 42.0}
     * @throws RaftsmanException if the job was rejected
     */
    @Override
    public String jobId() {
        if (rejection != null) {
            throw rejection;
        }
        return super.jobId();
    }
}
