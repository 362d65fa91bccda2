package io.github.raftsman;

import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;

/**
 * A gate's name and limits. Gates are immutable, so one can be a constant beside the job that it limits:
 *
 * <pre>{@code
 * static final Job EXPORT = Job.of("report.export").gate(Gate.of("exports").concurrency(4));
 * client.submit(EXPORT.gateKey("acme"));
 * }</pre>
 */
public final class Gate {
    private final String name;
    /** The limits that are set, under their HTTP API names. */
    private final Map<String, Object> json;

    private Gate(String name, Map<String, Object> json) {
        this.name = name;
        this.json = json;
    }

    /** Reads a name and limits that the cluster returned, without the values that mean "not set". */
    static Gate ofJson(Map<String, Object> gate) {
        Map<String, Object> limits = Json.withoutUnset(Json.object(gate, "limits"));
        limits.computeIfPresent(
                "breaker",
                (field, any) -> Breaker.ofJson(Json.object(limits, field)).json());
        return new Gate(Json.text(gate, "name", ""), limits);
    }

    /**
     * Creates a gate without limits, which only shares the TaskTrackers fairly between its keys.
     *
     * @param name 1 to 64 printable characters
     * @return the gate
     */
    public static Gate of(String name) {
        return new Gate(Objects.requireNonNull(name, "name"), Collections.<String, Object>emptyMap());
    }

    private Gate with(String field, Object value) {
        Map<String, Object> copy = new LinkedHashMap<>(json);
        copy.put(field, value);
        return new Gate(name, copy);
    }

    /**
     * Returns the gate's name.
     *
     * @return the name, which is unique in a node group
     */
    public String name() {
        return name;
    }

    /**
     * Sets the maximum number of permits of one key.
     *
     * @param value 1 to 1,000,000
     * @return a modified copy
     */
    public Gate concurrency(int value) {
        return with("concurrency", (long) value);
    }

    /**
     * Returns the maximum number of permits of one key.
     *
     * @return the value, or null if it is not set
     */
    public Integer concurrency() {
        return Json.optionalInt(json, "concurrency");
    }

    /**
     * Sets the maximum number of permits of all keys together.
     *
     * @param value 0 to 1,000,000; 0 pauses the gate
     * @return a modified copy
     */
    public Gate totalConcurrency(int value) {
        return with("total_concurrency", (long) value);
    }

    /**
     * Returns the maximum number of permits of all keys together.
     *
     * @return the value, or null if it is not set
     */
    public Integer totalConcurrency() {
        return Json.optionalInt(json, "total_concurrency");
    }

    /**
     * Sets the maximum rate of starts of one key.
     *
     * @param rate a rate such as {@code 100/s}, {@code 30/m} or {@code 10/15s}; retries count
     * @return a modified copy
     */
    public Gate rate(String rate) {
        return with("rate", Objects.requireNonNull(rate, "rate"));
    }

    /**
     * Returns the maximum rate of starts of one key.
     *
     * @return the rate, or an empty string if it is not set
     */
    public String rate() {
        return Json.text(json, "rate", "");
    }

    /**
     * Sets how many starts of one key may happen at once.
     *
     * @param value at least 1; the default is 100 ms of the rate
     * @return a modified copy
     */
    public Gate burst(int value) {
        return with("burst", (long) value);
    }

    /**
     * Returns how many starts of one key may happen at once.
     *
     * @return the value, or null if it is not set
     */
    public Integer burst() {
        return Json.optionalInt(json, "burst");
    }

    /**
     * Sets the maximum rate of starts of all keys together.
     *
     * @param rate a rate such as {@code 100/s}, {@code 30/m} or {@code 10/15s}; retries count
     * @return a modified copy
     */
    public Gate totalRate(String rate) {
        return with("total_rate", Objects.requireNonNull(rate, "rate"));
    }

    /**
     * Returns the maximum rate of starts of all keys together.
     *
     * @return the rate, or an empty string if it is not set
     */
    public String totalRate() {
        return Json.text(json, "total_rate", "");
    }

    /**
     * Sets how many starts of all keys may happen at once.
     *
     * @param value at least 1; the default is 100 ms of the rate
     * @return a modified copy
     */
    public Gate totalBurst(int value) {
        return with("total_burst", (long) value);
    }

    /**
     * Returns how many starts of all keys may happen at once.
     *
     * @return the value, or null if it is not set
     */
    public Integer totalBurst() {
        return Json.optionalInt(json, "total_burst");
    }

    /**
     * Holds a permit from the first start of a run to its end, including retries and steps. Default: per execution.
     *
     * @return a modified copy
     */
    public Gate holdPerRun() {
        return with("hold", "RUN");
    }

    /**
     * Starts the runs of a key one at a time, by due time and then id. A run that waits for a retry blocks its key.
     *
     * @return a modified copy
     */
    public Gate ordered() {
        return with("ordered", true);
    }

    /**
     * In an ordered gate, lets a failed run close its key until the run is retried or the key is released.
     *
     * @return a modified copy
     */
    public Gate haltOnFailure() {
        return with("halt_on_failure", true);
    }

    /**
     * Gives each key a breaker with the default delays; see {@link Breaker#of}.
     *
     * @param failures how many executions of a key must fail in a row to trip it; 0 removes the gate's breaker
     * @return a modified copy
     */
    public Gate breaker(int failures) {
        return breaker(Breaker.of(failures));
    }

    /**
     * Gives each key a circuit breaker. Without this call, an existing gate keeps the breaker that it has.
     *
     * @param breaker the number of failures and the delays
     * @return a modified copy
     */
    public Gate breaker(Breaker breaker) {
        return with("breaker", breaker.json());
    }

    /**
     * Returns the breaker.
     *
     * @return the breaker, or null if it is not set
     */
    public Breaker breaker() {
        return json.containsKey("breaker") ? Breaker.ofJson(Json.object(json, "breaker")) : null;
    }

    /**
     * Returns whether a run holds its permit until it ends.
     *
     * @return true if so
     */
    public boolean holdsPerRun() {
        return isOrdered() || "RUN".equals(json.get("hold"));
    }

    /**
     * Returns whether the runs of a key start in order.
     *
     * @return true if so
     */
    public boolean isOrdered() {
        return json.containsKey("ordered");
    }

    /**
     * Returns whether a failed run closes its key.
     *
     * @return true if so
     */
    public boolean haltsOnFailure() {
        return json.containsKey("halt_on_failure");
    }

    Map<String, Object> json() {
        return json;
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Gate && name.equals(((Gate) other).name) && json.equals(((Gate) other).json);
    }

    @Override
    public int hashCode() {
        return Objects.hash(name, json);
    }

    @Override
    public String toString() {
        return name + ' ' + Json.write(json);
    }
}
