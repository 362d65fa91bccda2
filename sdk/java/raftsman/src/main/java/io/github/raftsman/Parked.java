package io.github.raftsman;

import java.time.Instant;
import java.util.Map;

/** What a parked run is waiting for. */
public final class Parked {
    private final Map<String, Object> json;

    Parked(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the name of the wait's checkpoint.
     *
     * @return the name, or an empty string for a snooze
     */
    public String name() {
        return Json.text(json, "name", "");
    }

    /**
     * Returns the name of the awaited signal.
     *
     * @return the name, or an empty string if the run waits for a time
     */
    public String signal() {
        return Json.text(json, "signal", "");
    }

    /**
     * Returns when the wait began.
     *
     * @return a time on the cluster's clock
     */
    public Instant sinceTime() {
        return Json.instant(json, "since_time");
    }

    /**
     * Returns when the wait ends or times out.
     *
     * @return a time on the cluster's clock
     */
    public Instant untilTime() {
        return Json.instant(json, "until_time");
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
