package io.github.raftsman;

/** A job that was submitted, with what became of that. */
public final class SubmittedJob extends JobHandle {
    private final Outcome outcome;
    private final long revision;
    private final boolean isUnchanged;
    private final RaftsmanException refusal;

    SubmittedJob(
            JobClient client,
            String jobId,
            Outcome outcome,
            long revision,
            boolean isUnchanged,
            RaftsmanException refusal) {
        super(client, "/v1/jobs/" + Ids.inPath(jobId), jobId);
        this.outcome = outcome;
        this.revision = revision;
        this.isUnchanged = isUnchanged;
        this.refusal = refusal;
    }

    /**
     * What became of the submit.
     *
     * @return ACCEPTED, EXISTS or REPLACED; in the answer to a batch also REFUSED
     */
    public Outcome outcome() {
        return outcome;
    }

    /**
     * The job's revision.
     *
     * @return 1 for a new job
     */
    public long revision() {
        return revision;
    }

    /**
     * Whether an identical periodic job existed, so that nothing changed.
     *
     * @return false unless the outcome is REPLACED
     */
    public boolean isUnchanged() {
        return isUnchanged;
    }

    /**
     * Why this job of a batch was refused.
     *
     * @return null unless the outcome is REFUSED
     */
    public RaftsmanException refusal() {
        return refusal;
    }

    /**
     * The job's id.
     *
     * @return such as {@code 42.0}
     * @throws RaftsmanException the refusal, if there is one
     */
    @Override
    public String jobId() {
        if (refusal != null) {
            throw refusal;
        }
        return super.jobId();
    }
}
