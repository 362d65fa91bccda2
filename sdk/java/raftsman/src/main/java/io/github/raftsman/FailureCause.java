package io.github.raftsman;

/** Why an execution failed; see {@link JobFailure#cause}. */
public enum FailureCause {
    /** The runner or a middleware threw an exception or returned a failure, or the payload could not be decoded. */
    ERROR,
    /** The execution exceeded its run timeout. */
    TIMEOUT
}
