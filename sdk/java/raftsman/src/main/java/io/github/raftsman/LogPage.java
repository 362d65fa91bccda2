package io.github.raftsman;

import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** The new lines of a job log; see {@link JobHandle#logs(String)}. */
public final class LogPage {
    private final Map<String, Object> json;

    LogPage(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the lines that were written after the cursor of the request.
     *
     * @return up to 1,000 lines; there may be none
     */
    public List<JobLogLine> lines() {
        return Json.objects(json, "entries").stream().map(JobLogLine::new).collect(Collectors.toList());
    }

    /**
     * Returns the position after these lines.
     *
     * @return the argument for the next call; never empty
     */
    public String cursor() {
        return Json.text(json, "cursor", "");
    }

    /**
     * Returns whether more lines have already been written.
     *
     * @return true if the next call should follow without a pause
     */
    public boolean hasMore() {
        return !Boolean.TRUE.equals(json.get("at_end"));
    }

    /**
     * Returns whether the log is complete.
     *
     * @return true if the job has finished and all its lines have been returned
     */
    public boolean hasEnded() {
        return Boolean.TRUE.equals(json.get("ended"));
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
