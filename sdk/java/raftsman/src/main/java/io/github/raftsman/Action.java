package io.github.raftsman;

/** The outcome that a runner reports for one execution. */
public enum Action {
    /** The run succeeded. */
    EXECUTE_SUCCESS,
    /** The run failed permanently and is not retried. */
    EXECUTE_FAILED,
    /** Retry the run later: after the runner's delay if it gave one, otherwise according to the job's retry policy. */
    EXECUTE_LATER,
    /** An unexpected error occurred. The run is retried according to the job's retry policy. */
    EXECUTE_EXCEPTION
}
