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

    /**
     * Returns the outcome of the submission.
     *
     * @return ACCEPTED, EXISTS or REPLACED; for a job in a batch, also REFUSED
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
        return outcome == Outcome.ACCEPTED;
    }

    /**
     * Returns the job's revision number.
     *
     * @return 1 for a new job
     */
    public long revision() {
        return revision;
    }

    /**
     * Returns whether an identical periodic job already existed, so that nothing changed.
     *
     * @return false unless the outcome is REPLACED
     */
    public boolean isUnchanged() {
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
