package io.github.raftsman;

import java.time.Instant;
import java.util.Map;

/** The failed run for which the cluster has created a {@link FailureHandler}. */
public final class RunFailure {
    private final Map<String, Object> json;

    RunFailure(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Creates a failure, for example to test a handler.
     *
     * @param json the failure in the format of the HTTP API, such as <code>{"cause": "WORKER_LOST"}</code>
     * @return the failure
     */
    public static RunFailure fromJson(String json) {
        return new RunFailure(Json.read(json));
    }

    /** Returns the failure that the running job handles, or null. */
    static RunFailure handledBy(JobContext job) {
        Execution execution = Execution.behind(job);
        return execution == null ? null : execution.runFailure();
    }

    /**
     * Returns the id of the failed run.
     *
     * @return an id such as {@code 42.0/3}
     */
    public String runId() {
        return Json.text(json, "run_id", "");
    }

    /**
     * Returns the id of the run's job.
     *
     * @return an id such as {@code 42.0}
     */
    public String jobId() {
        return Json.text(json, "job_id", "");
    }

    /**
     * Returns the task id of the run's job.
     *
     * @return the application's name for that job
     */
    public String taskId() {
        return Json.text(json, "task_id", "");
    }

    /**
     * Returns the kind of the run's job.
     *
     * @return a name such as {@code order.ship}
     */
    public String kind() {
        return Json.text(json, "kind", "");
    }

    /**
     * Returns the run's scheduled time.
     *
     * @return the time
     */
    public Instant plannedTime() {
        return Json.instant(json, "planned_time");
    }

    /**
     * Returns why the run failed. A newer cluster can have further causes.
     *
     * @return {@code FAILED}, {@code RETRIES_EXHAUSTED}, {@code WORKER_LOST}, {@code TIMED_OUT}, {@code TERMINATED},
     *     {@code START_DEADLINE} or {@code STEP_FAILED}
     */
    public String cause() {
        return Json.text(json, "cause", "");
    }

    /**
     * Returns the run's error, including its stack.
     *
     * @return the text, which may be empty
     */
    public String error() {
        return Json.text(json, "error", "");
    }

    /**
     * Returns the run's error in one line, without its stack.
     *
     * @return a text such as {@code java.io.IOException: bad address}, or an empty one if the cluster sent none
     */
    public String message() {
        return Json.text(json, "message", "");
    }

    /**
     * Returns whether the run's outcome is unknown.
     *
     * @return true if its work may have happened
     */
    public boolean isOutcomeUnknown() {
        return Boolean.TRUE.equals(json.get("outcome_unknown"));
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
