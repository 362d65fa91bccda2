package io.github.raftsman;

import java.time.Instant;
import java.util.Map;

/** A snapshot of a job's state in the cluster. */
public final class JobStatus {
    private final Map<String, Object> stored;
    private final Map<String, Object> run;

    JobStatus(Map<String, Object> stored) {
        this.stored = stored;
        this.run = Json.object(stored, "run");
    }

    /**
     * Returns the job id.
     *
     * @return an id such as {@code 42.0}
     */
    public String jobId() {
        return Json.text(stored, "job_id", "");
    }

    /**
     * Returns the job's state.
     *
     * @return the state; never null
     */
    public JobState state() {
        return Json.enumValue(JobState.class, stored, "state", JobState.UNKNOWN);
    }

    /**
     * Returns the job specification.
     *
     * @return the current revision of the job
     */
    public Job job() {
        return Job.ofJson(Json.object(stored, "spec"));
    }

    /**
     * Returns the revision number, which increases with each change to the job.
     *
     * @return 1 for a job that was never changed
     */
    public long revision() {
        return Json.number(stored, "revision", 0);
    }

    /**
     * Returns the next scheduled time.
     *
     * @return the time, or null if the job is already due or has no further occurrence
     */
    public Instant nextTime() {
        return Json.instant(stored, "next_time");
    }

    /**
     * Returns a human-readable reason why the job is waiting, for example that its node group has no TaskTracker
     * online.
     *
     * @return the reason, or an empty string if the job is not waiting
     */
    public String whyWaiting() {
        return Json.text(stored, "why_waiting", "");
    }

    /**
     * Returns why a gate holds the job back.
     *
     * @return the cause, or null if no gate holds it back
     */
    public GateWait gateWait() {
        Map<String, Object> wait = Json.object(Json.object(stored, "waiting"), "gate");
        return wait.isEmpty() ? null : new GateWait(wait);
    }

    /**
     * Returns the id of the active run or, if there is none, of the most recent run.
     *
     * @return an id such as {@code 42.0/3}, or an empty string before the first run
     */
    public String runId() {
        return Json.text(run, "run_id", "");
    }

    /**
     * Returns the progress of the run that {@link #runId} names.
     *
     * @return the progress, or null if there is none
     */
    public Progress progress() {
        return Progress.ofRun(run);
    }

    /**
     * Returns the most recent error message.
     *
     * @return the message, or an empty string if there was no error
     */
    public String error() {
        return Json.text(run, "error", "");
    }

    /**
     * Returns the failed run, if this job is its failure handler.
     *
     * @return the failure, or null for any other job
     */
    public RunFailure failure() {
        return stored.get("failure") == null ? null : new RunFailure(Json.object(stored, "failure"));
    }

    /**
     * Returns the complete status in the format of the HTTP API.
     *
     * @return a JSON object
     */
    public String toJson() {
        return Json.write(stored);
    }

    @Override
    public String toString() {
        return jobId() + ' ' + state();
    }

    Map<String, Object> json() {
        return stored;
    }
}
