package io.github.raftsman;

import java.util.Map;

/** One reason in an {@link Explanation}. */
public final class Cause {
    private final Map<String, Object> json;

    Cause(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns a stable name for programs.
     *
     * @return a name such as {@code no_tasktracker}
     */
    public String code() {
        return Json.text(json, "code", "");
    }

    /**
     * Returns the step that the cause concerns.
     *
     * @return its name, or an empty string for the whole run
     */
    public String step() {
        return Json.text(json, "step", "");
    }

    /**
     * Returns what is the case.
     *
     * @return one sentence
     */
    public String description() {
        return Json.text(json, "description", "");
    }

    /**
     * Returns what would release the run.
     *
     * @return one sentence, or an empty string if nothing needs to be done
     */
    public String remedy() {
        return Json.text(json, "remedy", "");
    }

    /**
     * Returns another run to look at.
     *
     * @return its id, or an empty string if there is none
     */
    public String relatedRunId() {
        return Json.text(json, "related_run_id", "");
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
