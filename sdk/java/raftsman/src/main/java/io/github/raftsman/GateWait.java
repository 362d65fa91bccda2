package io.github.raftsman;

import java.util.List;
import java.util.Map;

/**
 * Why a gate does not let a run start.
 */
public final class GateWait {
    private final Map<String, Object> json;

    GateWait(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the gate.
     *
     * @return its name
     */
    public String name() {
        return Json.text(json, "name", "");
    }

    /**
     * Returns the run's key.
     *
     * @return the key, which may be empty
     */
    public String key() {
        return Json.text(json, "key", "");
    }

    /**
     * Returns a stable name for the cause. Later releases may add names.
     *
     * @return a code such as {@code gate_concurrency}, {@code gate_rate} or {@code gate_halted}
     */
    public String code() {
        return Json.text(json, "code", "");
    }

    /**
     * Returns the runs that hold the permits, or the run that is ahead in the order or has halted the key.
     *
     * @return up to ten run ids
     */
    public List<String> runIds() {
        return Json.strings(json, "run_ids");
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
