package io.github.raftsman;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/**
 * A snapshot of a gate and its use.
 */
public final class GateStatus {
    private final Map<String, Object> json;
    private final Map<String, Object> keyLists;

    GateStatus(Map<String, Object> json, Map<String, Object> keyLists) {
        this.json = json;
        this.keyLists = keyLists;
    }

    /**
     * Returns the gate's name and limits.
     *
     * @return a gate that can be modified and passed to {@link Gates#set(Gate, long)}
     */
    public Gate gate() {
        return Gate.ofJson(json);
    }

    /**
     * Returns the revision, which increases with each change of the limits.
     *
     * @return at least 1, or 0 if the gate was deleted although runs wait for it
     */
    public long revision() {
        return Json.number(json, "revision", 0);
    }

    /**
     * Returns where the limits come from.
     *
     * @return true if a job declared them, and false if an operator set them
     */
    public boolean isDeclared() {
        return Boolean.TRUE.equals(json.get("declared"));
    }

    /**
     * Returns the number of permits in use.
     *
     * @return 0 or more
     */
    public long permits() {
        return Json.number(json, "permits", 0);
    }

    /**
     * Returns the number of runs that are due and wait for the gate or for a TaskTracker.
     *
     * @return 0 or more
     */
    public long readyRuns() {
        return Json.number(json, "ready_runs", 0);
    }

    /**
     * Returns the number of active runs in any state.
     *
     * @return 0 or more
     */
    public long activeRuns() {
        return Json.number(json, "active_runs", 0);
    }

    /**
     * Returns the number of keys that have active runs.
     *
     * @return 0 or more
     */
    public long activeKeys() {
        return Json.number(json, "active_keys", 0);
    }

    /**
     * Returns the keys with the most permits.
     *
     * @return the keys; only {@link Gates#get} fills the list
     */
    public List<GateKeyStatus> busiestKeys() {
        return keys("busiest_keys");
    }

    /**
     * Returns the keys whose ready runs have been due for the longest time.
     *
     * @return the keys; only {@link Gates#get} fills the list
     */
    public List<GateKeyStatus> mostDelayedKeys() {
        return keys("most_delayed_keys");
    }

    /**
     * Returns the keys that a failed run has halted.
     *
     * @return the keys; only {@link Gates#get} fills the list
     */
    public List<GateKeyStatus> haltedKeys() {
        return keys("halted_keys");
    }

    /**
     * Returns the number of keys whose breaker has tripped.
     *
     * @return 0 or more
     */
    public long trippedKeyCount() {
        return Json.number(json, "tripped_keys", 0);
    }

    /**
     * Returns the keys whose breaker has tripped.
     *
     * @return the keys; only {@link Gates#get} fills the list
     */
    public List<GateKeyStatus> trippedKeys() {
        return keys("tripped_keys");
    }

    /**
     * Returns the keys that have an override.
     *
     * @return the keys; only {@link Gates#get} fills the list
     */
    public List<GateKeyStatus> overriddenKeys() {
        return keys("overridden_keys");
    }

    private List<GateKeyStatus> keys(String field) {
        List<GateKeyStatus> keys = new ArrayList<>();
        Json.objects(keyLists, field).forEach(key -> keys.add(new GateKeyStatus(key)));
        return keys;
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
