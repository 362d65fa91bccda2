package io.github.raftsman;

/** The state of a step. */
public enum StepState {
    /** The step has not been evaluated yet. */
    PENDING,
    /** The step has active children, or children that are still to be created. */
    RUNNING,
    /** Final: no more children failed than the step tolerates. */
    SUCCEEDED,
    /** Final: more children failed than the step tolerates, or the step could not start. */
    FAILED,
    /** Final: a predecessor did not succeed, or the workflow was stopped before the step started. */
    BLOCKED,
    /** Final: the step handles failures, and none of its predecessors failed. */
    NOT_NEEDED,
    /** Final: an operator skipped the step, so it counts as successful. */
    SKIPPED,
    /** Final: the workflow was stopped while the step was running. */
    CANCELLED,
    /** A state that this version of the SDK does not recognize. */
    UNKNOWN
}
