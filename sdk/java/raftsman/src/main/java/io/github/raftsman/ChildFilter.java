package io.github.raftsman;

/** Selects the children of a step by their outcome. */
public enum ChildFilter {
    /** All children. */
    ALL,
    /** The children that have not ended. */
    ACTIVE,
    /** The children that succeeded. */
    SUCCEEDED,
    /** The children that ended without success. */
    FAILED
}
