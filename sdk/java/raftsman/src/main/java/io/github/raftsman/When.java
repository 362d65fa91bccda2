package io.github.raftsman;

/** The condition on its predecessors under which a {@link Step} runs. */
public enum When {
    /** All predecessors succeeded. */
    SUCCESS,
    /** A predecessor failed or was blocked. */
    FAILURE,
    /** All predecessors have ended, with any outcome. */
    ALWAYS
}
