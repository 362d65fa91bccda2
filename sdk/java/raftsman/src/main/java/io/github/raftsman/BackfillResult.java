package io.github.raftsman;

import java.util.Map;

/** The response to {@link JobHandle#backfill}. */
public final class BackfillResult {
    private final Map<String, Object> json;

    BackfillResult(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the id of the backfill's job.
     *
     * @return the id, or an empty string after a dry run or if there is nothing to run
     */
    public String jobId() {
        return Json.text(json, "job_id", "");
    }

    /**
     * Returns the number of scheduled times that the backfill runs.
     *
     * @return 0 or more
     */
    public int count() {
        return (int) Json.number(Json.object(json, "planned_times"), "count", 0);
    }

    /**
     * Returns whether a backfill of the same range was still active.
     *
     * @return true if nothing was submitted for that reason
     */
    public boolean exists() {
        return Boolean.TRUE.equals(json.get("exists"));
    }

    /**
     * Returns the number of scheduled times that {@link Backfill#missing} left out.
     *
     * @return 0 or more
     */
    public int alreadySucceeded() {
        return (int) Json.number(json, "already_succeeded", 0);
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
