package io.github.raftsman;

import java.util.List;
import java.util.Map;

/** A snapshot of a TaskTracker that is online; see {@link NodeGroup#workers}. */
public final class WorkerStatus {
    private final Map<String, Object> json;

    WorkerStatus(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the TaskTracker's name.
     *
     * @return the identity
     */
    public String identity() {
        return Json.text(json, "identity", "");
    }

    /**
     * Returns the TaskTracker's concurrency.
     *
     * @return the maximum number of concurrent executions
     */
    public int slots() {
        return (int) Json.number(json, "capacity", 0);
    }

    /**
     * Returns the number of running executions.
     *
     * @return 0 or more
     */
    public int executing() {
        return (int) Json.number(json, "executing", 0);
    }

    /**
     * Returns the job kinds that the TaskTracker runs.
     *
     * @return an unmodifiable list, which is empty if it runs all kinds
     */
    public List<String> kinds() {
        return Json.strings(json, "kinds");
    }

    /**
     * Returns the labels that the TaskTracker offers.
     *
     * @return an unmodifiable map
     */
    public Map<String, String> labels() {
        return Json.stringMap(json, "labels");
    }

    /**
     * Returns whether the TaskTracker is draining.
     *
     * @return true if it takes no new jobs
     */
    public boolean isDraining() {
        return Boolean.TRUE.equals(json.get("draining")) || json.get("drained") != null;
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
