package io.github.raftsman;

import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** The checkpoints and unread signals of a run; see {@link RunHandle#checkpoints}. */
public final class RunCheckpoints {
    private final Map<String, Object> json;

    RunCheckpoints(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the checkpoints.
     *
     * @return the checkpoints, oldest first
     */
    public List<Checkpoint> checkpoints() {
        return Json.objects(json, "checkpoints").stream().map(Checkpoint::new).collect(Collectors.toList());
    }

    /**
     * Returns the signals that the run has not received.
     *
     * @return the signals, oldest first
     */
    public List<UnreadSignal> signals() {
        return Json.objects(json, "signals").stream().map(UnreadSignal::new).collect(Collectors.toList());
    }

    /**
     * Returns the retry that has taken over the checkpoints.
     *
     * @return its run id, or an empty string if there is none
     */
    public String continuedBy() {
        return Json.text(json, "continued_by", "");
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
