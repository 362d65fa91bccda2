package io.github.raftsman;

import java.time.Instant;
import java.util.List;
import java.util.Map;

/**
 * A snapshot of one key of a gate.
 */
public final class GateKeyStatus {
    private final Map<String, Object> json;

    GateKeyStatus(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the key.
     *
     * @return the key, which may be empty
     */
    public String key() {
        return Json.text(json, "key", "");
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
     * Returns the concurrency limit that applies to the key.
     *
     * @return the limit, or null if there is none
     */
    public Integer concurrency() {
        return Json.optionalInt(json, "concurrency");
    }

    /**
     * Returns the due time of the oldest ready run.
     *
     * @return the time, or null if no run is ready
     */
    public Instant oldestDueTime() {
        return Json.instant(json, "oldest_due_time");
    }

    /**
     * Returns when the key's rate allows the next start.
     *
     * @return the time, or null if it allows one now
     */
    public Instant throttledUntil() {
        return Json.instant(json, "throttled_until_time");
    }

    /**
     * Returns the runs that hold the key's permits.
     *
     * @return up to ten run ids
     */
    public List<String> holderRunIds() {
        return Json.strings(json, "holder_run_ids");
    }

    /**
     * Returns the failed run that has halted the key.
     *
     * @return its id, or an empty string if the key is not halted
     */
    public String haltedByRunId() {
        return Json.text(json, "halted_by_run_id", "");
    }

    /**
     * Returns the state of the key's breaker.
     *
     * @return the state, or null unless the breaker has tripped
     */
    public BreakerStatus breaker() {
        return json.get("breaker") == null ? null : new BreakerStatus(Json.object(json, "breaker"));
    }

    /**
     * Returns the key's override.
     *
     * @return the override, which equals {@link KeyLimits#none} if there is none
     */
    public KeyLimits limits() {
        return new KeyLimits(Json.withoutUnset(Json.object(json, "limits")));
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
