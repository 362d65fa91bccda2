package io.github.raftsman;

import java.nio.charset.StandardCharsets;
import java.util.Map;

/** The final state and result of a job or one of its runs. */
public final class JobResult {
    private static final byte[] EMPTY = {};

    private final String jobId;
    private final String runId;
    private final JobState state;
    private final String contentType;
    private final byte[] value;
    private final String error;
    private final boolean isOutcomeUnknown;

    /** Parses the response of the result endpoint for a finished job. */
    JobResult(String jobId, Map<String, Object> response) {
        Map<String, Object> run = Json.object(response, "run");
        this.jobId = jobId;
        this.runId = Json.text(run, "run_id", "");
        this.state = Json.enumValue(JobState.class, response, "state", JobState.UNKNOWN);
        this.contentType = Json.text(response, "content_type", "");
        byte[] result = Json.bytes(run, "result");
        this.value = result == null ? EMPTY : result;
        this.error = Json.text(run, "error", "");
        this.isOutcomeUnknown = Boolean.TRUE.equals(run.get("outcome_unknown"));
    }

    /**
     * Returns the job id.
     *
     * @return an id such as {@code 42.0}
     */
    public String jobId() {
        return jobId;
    }

    /**
     * Returns the id of the run that finished last.
     *
     * @return an id such as {@code 42.0/3}, or an empty string if the job had no runs
     */
    public String runId() {
        return runId;
    }

    /**
     * Returns the state in which the job finished.
     *
     * @return a final state
     */
    public JobState state() {
        return state;
    }

    /**
     * Returns whether the job succeeded.
     *
     * @return true only for {@link JobState#SUCCEEDED}
     */
    public boolean isSuccess() {
        return state == JobState.SUCCEEDED;
    }

    /**
     * Returns whether the execution of an at-most-once run was lost or interrupted.
     *
     * @return true if its work may or may not have happened
     */
    public boolean isOutcomeUnknown() {
        return isOutcomeUnknown;
    }

    /**
     * Returns this result if the job succeeded, and throws otherwise.
     *
     * @return this result
     * @throws JobFailedException if the job did not succeed
     */
    public JobResult orThrow() {
        if (isSuccess()) {
            return this;
        }
        String detail = error.isEmpty() ? "" : ": " + error;
        throw new JobFailedException(
                state,
                "job " + jobId + " ended as " + state + detail + "; run `raftsman job logs " + jobId + "` for details");
    }

    /**
     * Returns the runner's result.
     *
     * @return the result bytes, or an empty array if there is no result
     */
    public byte[] bytes() {
        return value.clone();
    }

    /**
     * Returns the runner's result, decoded as UTF-8.
     *
     * @return the result text, or an empty string if there is no result
     */
    public String text() {
        return new String(value, StandardCharsets.UTF_8);
    }

    /**
     * Returns the media type of the result.
     *
     * @return the media type, or an empty string if there is none
     */
    public String contentType() {
        return contentType;
    }

    /**
     * Returns the most recent error message.
     *
     * @return the message, or an empty string if there was no error
     */
    public String error() {
        return error;
    }

    @Override
    public String toString() {
        String detail = error.isEmpty() ? text() : error;
        return detail.isEmpty() ? state.toString() : state + ": " + detail;
    }
}
