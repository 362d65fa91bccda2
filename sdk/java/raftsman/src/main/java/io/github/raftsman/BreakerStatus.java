package io.github.raftsman;

import java.time.Instant;
import java.util.Map;

/** A snapshot of a breaker that has tripped. */
public final class BreakerStatus {
    private final Map<String, Object> json;

    BreakerStatus(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns when the breaker tripped.
     *
     * @return the time
     */
    public Instant tripTime() {
        return Json.instant(json, "trip_time");
    }

    /**
     * Returns the earliest start of the next probe.
     *
     * @return the time, or null while a probe executes and after the breaker has given up
     */
    public Instant nextProbeTime() {
        return Json.instant(json, "next_probe_time");
    }

    /**
     * Returns the run that executes as a probe.
     *
     * @return its id, or an empty string if there is none
     */
    public String probeRunId() {
        return Json.text(json, "probe_run_id", "");
    }

    /**
     * Returns whether the breaker has given up.
     *
     * @return true if the key's runs start and use their retries
     */
    public boolean hasGivenUp() {
        return Boolean.TRUE.equals(json.get("gave_up"));
    }

    /**
     * Returns the most recent error of the key.
     *
     * @return the line that says what went wrong
     */
    public String lastError() {
        return Json.text(json, "last_error", "");
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
