package io.github.raftsman;

/** The behavior of a submit when the node group already has an active job with the same task id. */
public enum OnConflict {
    /** Leaves the active job unchanged. The submit returns that job with {@link Outcome#EXISTS}. */
    IGNORE,
    /** Replaces the active job's specification, which creates a new revision. */
    REPLACE,
    /** The submit fails with {@link ConflictException}. */
    REJECT
}
