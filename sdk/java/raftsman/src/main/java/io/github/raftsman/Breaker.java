package io.github.raftsman;

import java.time.Duration;
import java.util.Arrays;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;

/**
 * A gate's circuit breaker. While the executions of a key keep failing, the key starts only probes, and its runs use no
 * retries. Instances are immutable.
 */
public final class Breaker {
    private final Map<String, Object> json;

    private Breaker(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Creates a breaker with the default delays.
     *
     * @param failures how many executions of a key must fail in a row to trip it; 0 removes the gate's breaker
     * @return the breaker
     */
    public static Breaker of(int failures) {
        return new Breaker(Collections.<String, Object>singletonMap("failures", (long) failures));
    }

    /** Reads a breaker that the cluster returned, which writes durations in other units. */
    static Breaker ofJson(Map<String, Object> json) {
        Breaker breaker = of((int) Json.number(json, "failures", 0));
        for (String field : Arrays.asList("probe_initial", "probe_max", "give_up_after")) {
            breaker = json.get(field) == null ? breaker : breaker.with(field, Json.duration(json, field));
        }
        return breaker;
    }

    private Breaker with(String field, Duration value) {
        Map<String, Object> copy = new LinkedHashMap<>(json);
        copy.put(field, Json.duration(value));
        return new Breaker(copy);
    }

    /**
     * Sets the delay between probes, which doubles after each one. Default: from 10 seconds to 5 minutes.
     *
     * @param first the delay before the first probe
     * @param max the longest delay
     * @return a modified copy
     */
    public Breaker probe(Duration first, Duration max) {
        return with("probe_initial", first).with("probe_max", max);
    }

    /**
     * Sets how long after the trip the key's runs start and use their retries again. Default: 24 hours.
     *
     * @param duration the longest outage to wait for
     * @return a modified copy
     */
    public Breaker giveUpAfter(Duration duration) {
        return with("give_up_after", duration);
    }

    /**
     * Returns how long after the trip the breaker gives up.
     *
     * @return the duration, or null if it is not set
     */
    public Duration giveUpAfter() {
        return Json.duration(json, "give_up_after");
    }

    /**
     * Returns how many executions of a key must fail in a row to trip it.
     *
     * @return 0 or more
     */
    public int failures() {
        return (int) Json.number(json, "failures", 0);
    }

    /**
     * Returns the delay before the first probe.
     *
     * @return the delay, or null if it is not set
     */
    public Duration probeInitial() {
        return Json.duration(json, "probe_initial");
    }

    /**
     * Returns the longest delay between probes.
     *
     * @return the delay, or null if it is not set
     */
    public Duration probeMax() {
        return Json.duration(json, "probe_max");
    }

    Map<String, Object> json() {
        return json;
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Breaker && json.equals(((Breaker) other).json);
    }

    @Override
    public int hashCode() {
        return json.hashCode();
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
