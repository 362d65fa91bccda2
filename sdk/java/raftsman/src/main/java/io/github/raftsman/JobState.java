package io.github.raftsman;

/** The state of a job: the state of its active run, or its final state. */
public enum JobState {
    /** The next run or retry is not due yet. */
    WAITING,
    /** A run is due and waits for a TaskTracker with a free slot. */
    READY,
    /** A TaskTracker is executing a run. */
    EXECUTING,
    /** Running executions finish, but no new ones start until the job is resumed. */
    SUSPENDED,
    /** Final: the job succeeded. */
    SUCCEEDED,
    /** Final: the runner reported a permanent failure, or the run was terminated manually. */
    FAILED,
    /** Final: all retries are used up. */
    DEAD,
    /** Final: the last run was skipped without being started. */
    SKIPPED,
    /** Final: the job was cancelled. */
    CANCELLED,
    /** A state that this version of the SDK does not recognize. */
    UNKNOWN;

    /**
     * Returns whether the job has finished.
     *
     * @return true for SUCCEEDED, FAILED, DEAD, SKIPPED and CANCELLED
     */
    public boolean isFinal() {
        return this == SUCCEEDED || this == FAILED || this == DEAD || this == SKIPPED || this == CANCELLED;
    }
}
