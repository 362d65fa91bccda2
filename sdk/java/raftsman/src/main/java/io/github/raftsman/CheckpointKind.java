package io.github.raftsman;

/** The call that created a {@link Checkpoint}. */
public enum CheckpointKind {
    /** The value of {@code once}, which never changes. */
    RESULT,
    /** A value that each {@code save} replaces. */
    CURSOR,
    /** A wait for a time. */
    WAIT,
    /** A wait for a signal. */
    SIGNAL,
    /** A kind that this version of the SDK does not recognize. */
    UNKNOWN
}
