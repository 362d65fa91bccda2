package com.github.ltsopensource.core.domain;

/** The outcome that a runner reports for one execution. */
public enum Action {
    /** The run succeeded. */
    EXECUTE_SUCCESS,
    /** The run failed permanently and is not retried. */
    EXECUTE_FAILED,
    /** Retry the run later, if it has retries left. */
    EXECUTE_LATER,
    /** An unexpected error occurred. The run is retried if it has retries left. */
    EXECUTE_EXCEPTION
}
