package io.github.raftsman;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/** Why a run or step is waiting, was skipped, started late or failed. */
public final class Explanation {
    private final Map<String, Object> json;

    Explanation(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the run that is explained.
     *
     * @return its id, or an empty string if the job has no run yet
     */
    public String runId() {
        return Json.text(json, "run_id", "");
    }

    /**
     * Returns the current state.
     *
     * @return one sentence
     */
    public String summary() {
        return Json.text(json, "summary", "");
    }

    /**
     * Returns the causes.
     *
     * @return the causes, the most important first
     */
    public List<Cause> causes() {
        List<Cause> causes = new ArrayList<>();
        Json.objects(json, "causes").forEach(cause -> causes.add(new Cause(cause)));
        return causes;
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
