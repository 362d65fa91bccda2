package io.github.raftsman;

import java.time.Instant;
import java.util.Map;

/** A snapshot of a node group; see {@link JobClient#groups}. */
public final class NodeGroupStatus {
    private final Map<String, Object> json;

    NodeGroupStatus(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the group's name.
     *
     * @return the name
     */
    public String name() {
        return Json.text(json, "name", "");
    }

    /**
     * Returns whether the group is paused.
     *
     * @return true if none of its runs starts
     */
    public boolean isPaused() {
        return json.get("paused") != null;
    }

    /**
     * Returns who paused the group.
     *
     * @return the name, or an empty string if it is unknown or the group is not paused
     */
    public String pausedBy() {
        return Json.text(Json.object(json, "paused"), "by", "");
    }

    /**
     * Returns why the group was paused.
     *
     * @return the reason, or an empty string if there is none or the group is not paused
     */
    public String pauseReason() {
        return Json.text(Json.object(json, "paused"), "reason", "");
    }

    /**
     * Returns when the group was paused.
     *
     * @return the time, or null if the group is not paused
     */
    public Instant pauseTime() {
        return Json.instant(Json.object(json, "paused"), "since_time");
    }

    /**
     * Returns the number of TaskTrackers that are online.
     *
     * @return 0 or more
     */
    public int workers() {
        return (int) Json.number(json, "tasktrackers_online", 0);
    }

    /**
     * Returns the total concurrency of the TaskTrackers that are online.
     *
     * @return 0 or more
     */
    public long slots() {
        return Json.number(json, "slots", 0);
    }

    /**
     * Returns the numbers of runs.
     *
     * @return the counts
     */
    public JobCounts counts() {
        return new JobCounts(Json.object(json, "counts"));
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
