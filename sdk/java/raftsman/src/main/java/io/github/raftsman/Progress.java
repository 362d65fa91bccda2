package io.github.raftsman;

import java.util.LinkedHashMap;
import java.util.Map;

/** The progress that an execution last reported with {@link JobContext#progress(long, long, String)}. */
public final class Progress {
    private final Map<String, Object> json;

    Progress(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the number of completed units.
     *
     * @return 0 or more
     */
    public long done() {
        return Json.number(json, "done", 0);
    }

    /**
     * Returns the total number of units.
     *
     * @return the number, or 0 if it is unknown
     */
    public long total() {
        return Json.number(json, "total", 0);
    }

    /**
     * Returns the text about the current work.
     *
     * @return the text, or an empty string if there is none
     */
    public String message() {
        return Json.text(json, "message", "");
    }

    /** Returns null if the run has no progress. */
    static Progress ofRun(Map<String, Object> run) {
        if (run.get("progress") == null) {
            return null;
        }
        Map<String, Object> json = new LinkedHashMap<>(Json.object(run, "progress"));
        json.put("message", Json.text(run, "progress_message", ""));
        return new Progress(json);
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
