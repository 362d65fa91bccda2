package io.github.raftsman;

/** Thrown by {@link JobResult#orThrow} when the job did not succeed. */
public final class JobFailedException extends RaftsmanException {
    private static final long serialVersionUID = 1L;

    /** The job's final state. */
    private final JobState state;

    JobFailedException(JobState state, String message) {
        super("JOB_" + state, message, false, false, null);
        this.state = state;
    }

    /**
     * Returns the job's final state.
     *
     * @return any final state except {@link JobState#SUCCEEDED}
     */
    public JobState state() {
        return state;
    }
}
