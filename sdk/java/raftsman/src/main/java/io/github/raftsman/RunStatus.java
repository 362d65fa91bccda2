package io.github.raftsman;

import java.util.Map;

/** A snapshot of a run's state in the cluster. */
public final class RunStatus {
    private final Map<String, Object> json;

    RunStatus(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the run id.
     *
     * @return an id such as {@code 42.0/3}
     */
    public String runId() {
        return Json.text(json, "run_id", "");
    }

    /**
     * Returns the run's state.
     *
     * @return the state; never null
     */
    public JobState state() {
        return Json.enumValue(JobState.class, json, "state", JobState.UNKNOWN);
    }

    /**
     * Returns the progress that the run last reported.
     *
     * @return the progress, or null if there is none
     */
    public Progress progress() {
        return Progress.ofRun(json);
    }

    /**
     * Returns what the run is waiting for.
     *
     * @return the wait, or null if the run is not parked
     */
    public Parked parked() {
        return json.get("parked") == null ? null : new Parked(Json.object(json, "parked"));
    }

    /**
     * Returns how many executions ended because the run was parked.
     *
     * @return 0 or more
     */
    public int parks() {
        return (int) Json.number(json, "parks", 0);
    }

    /**
     * Returns whether the run has checkpoints or unread signals.
     *
     * @return true if {@link RunHandle#checkpoints} has something to list
     */
    public boolean hasCheckpoints() {
        return Boolean.TRUE.equals(json.get("has_checkpoints"));
    }

    /**
     * Returns whether the execution of an at-most-once run was lost or interrupted.
     *
     * @return true if its work may or may not have happened
     */
    public boolean isOutcomeUnknown() {
        return Boolean.TRUE.equals(json.get("outcome_unknown"));
    }

    /**
     * Returns the job that the cluster has created because the run failed.
     *
     * @return the job id of the failure handler, or an empty string if there is none
     */
    public String failureHandlerJobId() {
        return Json.text(json, "failure_handler_job_id", "");
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
