package io.github.raftsman;

/** What happens to the other steps of a workflow when a step fails. */
public enum OnFailure {
    /** Steps that do not depend on the failed step continue. */
    CONTINUE,
    /** All steps with the condition {@link When#SUCCESS} are cancelled or blocked. */
    STOP
}
