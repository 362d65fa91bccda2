package io.github.raftsman;

import java.util.OptionalInt;

/** A failed execution, as a {@link FailureHook} receives it. */
public final class JobFailure {
    private final JobContext job;
    private final Throwable error;
    private final FailureCause cause;
    private final Action action;

    JobFailure(JobContext job, Throwable error, FailureCause cause, Action action) {
        this.job = job;
        this.error = error;
        this.cause = cause;
        this.action = action;
    }

    /**
     * Returns the job's data.
     *
     * @return the context of the execution, which has ended
     */
    public JobContext job() {
        return job;
    }

    /**
     * Returns how many retries follow this failure. It is 0 whenever the failure ends the run, so also after a permanent
     * failure and for a blocked job, unlike {@link JobContext#retriesLeft}.
     *
     * @return the number, which is always present
     */
    public OptionalInt retriesLeft() {
        return action == Action.EXECUTE_FAILED ? OptionalInt.of(0) : job.retriesLeft();
    }

    /**
     * Returns the exception that the job threw or named in {@link Result#causedBy}. For a timeout, it is a
     * {@link java.util.concurrent.TimeoutException} with the stack that the job's thread had at that moment.
     *
     * @return the exception; for a returned failure that names none, one with its message and no stack
     */
    public Throwable error() {
        return error;
    }

    /**
     * Returns why the execution failed.
     *
     * @return the cause; never null
     */
    public FailureCause cause() {
        return cause;
    }

    /**
     * Returns how the failure is reported.
     *
     * @return {@link Action#EXECUTE_FAILED} if the run ends even though retries are left
     */
    public Action action() {
        return action;
    }

    @Override
    public String toString() {
        return job + " " + cause + ": " + error;
    }
}
