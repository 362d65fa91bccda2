package io.github.raftsman;

/** The result of {@link JobHandle#dismiss}. */
public enum DismissOutcome {
    /** The failure no longer counts as a problem. */
    DISMISSED,
    /** The job has no recent run with a failure to dismiss. */
    NOT_DEAD,
    /** The job does not exist. */
    NOT_FOUND,
    /** The run was already dismissed. */
    ALREADY_DISMISSED,
    /** The run was already retried. */
    ALREADY_RETRIED,
    /** An outcome that this version of the SDK does not recognize. */
    UNKNOWN
}
