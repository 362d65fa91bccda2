package io.github.raftsman;

import java.time.Instant;
import java.util.Map;

/** One entry of the job log: a lifecycle event, or a line that the job's code wrote. */
public final class JobLogLine {
    private final Map<String, Object> line;

    JobLogLine(Map<String, Object> line) {
        this.line = line;
    }

    /**
     * Returns the entry type.
     *
     * @return a type such as {@code SENT}, or {@code BIZ} for a line from the job's code
     */
    public String type() {
        return Json.text(line, "type", "");
    }

    /**
     * Returns the severity.
     *
     * @return the level; never null
     */
    public LogLevel level() {
        return Json.enumValue(LogLevel.class, line, "level", LogLevel.INFO);
    }

    /**
     * Returns the entry's timestamp.
     *
     * @return the time; for a {@code BIZ} line it comes from the TaskTracker's clock
     */
    public Instant time() {
        return Json.instant(line, "time");
    }

    /**
     * Returns the run that the entry belongs to.
     *
     * @return an id such as {@code 42.0/3}, or an empty string if the entry concerns the whole job
     */
    public String runId() {
        return Json.text(line, "run_id", "");
    }

    /**
     * Returns the entry's message.
     *
     * @return the text, which may be empty
     */
    public String text() {
        return Json.text(line, "text", "");
    }

    @Override
    public String toString() {
        return time() + " " + level() + ' ' + type() + ' ' + text();
    }
}
