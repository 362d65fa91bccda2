package io.github.raftsman;

/**
 * The result of an operation on a job. Outcomes are returned, not thrown. Each method of {@link JobHandle} lists the
 * ones it can return.
 */
public enum Outcome {
    /** A new job was created or, for a retry, a new run. */
    ACCEPTED,
    /** An active job with this task id exists and was left unchanged. */
    EXISTS,
    /** The submitted job became the next revision of the active job with this task id. */
    REPLACED,
    /** The job was rejected and not stored. {@link SubmittedJob#rejection} returns the error. */
    REFUSED,
    /** The job is cancelled. It has no running executions and will not run again. */
    CANCELLED,
    /** A running execution was asked to stop. The job gets no further attempts or runs. */
    CANCEL_REQUESTED,
    /** The job or run had already finished. */
    ALREADY_FINISHED,
    /** The job or run does not exist. */
    NOT_FOUND,
    /** The TaskTracker is being asked to stop the run. */
    REQUESTED,
    /** The run is not executing. */
    NOT_EXECUTING,
    /** The job is suspended. Running executions finish, but no new ones start until it is resumed. */
    SUSPENDED,
    /** The job was already suspended. */
    ALREADY_SUSPENDED,
    /** The job is resumed, and its schedule continues from the current time. */
    RESUMED,
    /** The job was not suspended. */
    NOT_SUSPENDED,
    /** The job has no remaining occurrences. */
    ENDED,
    /** A run of the job is now ready to execute. */
    TRIGGERED,
    /** The job is a one-time job whose run was already ready. */
    ALREADY_READY,
    /** The job is a one-time job whose run is already executing. */
    ALREADY_RUNNING,
    /** None of the job's recent runs is dead, or the job has not finished. */
    NOT_DEAD,
    /** The job and its history were deleted. */
    DELETED,
    /** The job has a running execution. Cancel the job first. */
    EXECUTING,
    /** The job was updated and has a new revision. */
    UPDATED,
    /** The job cannot move, because an active job in the target node group has the same task id. */
    KEY_TAKEN,
    /** The job's revision differs from the expected revision. */
    REVISION_CONFLICT,
    /** An outcome that this version of the SDK does not recognize. */
    UNKNOWN,
    /** The job is a row of the outbox. The cluster submits it after the transaction has committed. */
    IN_OUTBOX
}
