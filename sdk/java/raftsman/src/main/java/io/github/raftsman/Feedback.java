package io.github.raftsman;

import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.util.Map;

/** The final state of one run, as delivered to a {@link FeedbackHandler}. */
public final class Feedback {
    private static final byte[] EMPTY = {};

    private final Map<String, Object> json;

    Feedback(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the run id. Redelivered feedback has the same id, so use it to detect duplicates.
     *
     * @return an id such as {@code 42.0/3}
     */
    public String runId() {
        return Json.text(json, "run_id", "");
    }

    /**
     * Returns the job id.
     *
     * @return an id such as {@code 42.0}
     */
    public String jobId() {
        return Json.text(json, "job_id", "");
    }

    /**
     * Returns the task id, which is the submitter's name for the job.
     *
     * @return the task id as submitted
     */
    public String taskId() {
        return Json.text(json, "task_id", "");
    }

    /**
     * Returns the node group of the TaskTrackers that executed the job.
     *
     * @return the group's name
     */
    public String nodeGroup() {
        return Json.text(json, "node_group", "");
    }

    /**
     * Returns the job's kind, which selects its runner.
     *
     * @return the kind as submitted
     */
    public String kind() {
        return Json.text(json, "kind", "");
    }

    /**
     * Returns the job's parameters.
     *
     * @return an unmodifiable map
     */
    public Map<String, String> params() {
        return Json.stringMap(json, "params");
    }

    /**
     * Returns the final state of the run.
     *
     * @return SUCCEEDED, FAILED, DEAD or CANCELLED
     */
    public JobState state() {
        return Json.enumValue(JobState.class, json, "state", JobState.UNKNOWN);
    }

    /**
     * Returns whether the run succeeded.
     *
     * @return true only for SUCCEEDED
     */
    public boolean isSuccess() {
        return Boolean.TRUE.equals(json.get("success"));
    }

    /**
     * Returns the runner's result.
     *
     * @return the result bytes, or an empty array if there is no result
     */
    public byte[] result() {
        byte[] bytes = Json.bytes(json, "result");
        return bytes == null ? EMPTY : bytes;
    }

    /**
     * Returns the runner's result, decoded as UTF-8.
     *
     * @return the result text, or an empty string if there is no result
     */
    public String resultText() {
        return new String(result(), StandardCharsets.UTF_8);
    }

    /**
     * Returns the run's error message.
     *
     * @return the message, or an empty string if the run succeeded
     */
    public String error() {
        return Json.text(json, "error", "");
    }

    /**
     * Returns the time at which the run was due.
     *
     * @return the scheduled time
     */
    public Instant plannedTime() {
        return Json.instant(json, "planned_time");
    }

    /**
     * Returns the time at which the run finished.
     *
     * @return the time on the cluster's clock
     */
    public Instant endTime() {
        return Json.instant(json, "end_time");
    }

    /**
     * Returns how many times the run was executed.
     *
     * @return 0 or more
     */
    public int executions() {
        return (int) Json.number(json, "executions", 0);
    }

    /**
     * Returns the fencing token of the run's last execution.
     *
     * @return the token, or 0 if the run was never executed
     */
    public long fencingToken() {
        return Json.number(json, "execution", 0);
    }

    /**
     * Returns the number of this delivery attempt. It increases each time a handler fails.
     *
     * @return 1 for the first attempt
     */
    public int attempt() {
        return (int) Json.number(json, "attempt", 1);
    }

    @Override
    public String toString() {
        return runId() + ' ' + state();
    }
}
