package io.github.raftsman;

import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;

/**
 * The limits of one key that differ from those of its gate. Instances are immutable.
 */
public final class KeyLimits {
    private final Map<String, Object> json;

    KeyLimits(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Creates an override that keeps all of the gate's values.
     *
     * @return limits with no value set
     */
    public static KeyLimits none() {
        return new KeyLimits(Collections.<String, Object>emptyMap());
    }

    private KeyLimits with(String field, Object value) {
        Map<String, Object> copy = new LinkedHashMap<>(json);
        copy.put(field, value);
        return new KeyLimits(copy);
    }

    /**
     * Sets the maximum number of permits.
     *
     * @param value 0 to 1,000,000; 0 pauses the key
     * @return a modified copy
     */
    public KeyLimits concurrency(int value) {
        return with("concurrency", (long) value);
    }

    /**
     * Returns the maximum number of permits.
     *
     * @return the value, or null if it is not set
     */
    public Integer concurrency() {
        return Json.optionalInt(json, "concurrency");
    }

    /**
     * Sets the maximum rate of starts.
     *
     * @param rate a rate such as {@code 100/s}, {@code 30/m} or {@code 10/15s}; retries count
     * @return a modified copy
     */
    public KeyLimits rate(String rate) {
        return with("rate", Objects.requireNonNull(rate, "rate"));
    }

    /**
     * Returns the maximum rate of starts.
     *
     * @return the rate, or an empty string if it is not set
     */
    public String rate() {
        return Json.text(json, "rate", "");
    }

    /**
     * Sets how many starts may happen at once.
     *
     * @param value at least 1; the default is 100 ms of the rate
     * @return a modified copy
     */
    public KeyLimits burst(int value) {
        return with("burst", (long) value);
    }

    /**
     * Returns how many starts may happen at once.
     *
     * @return the value, or null if it is not set
     */
    public Integer burst() {
        return Json.optionalInt(json, "burst");
    }

    /**
     * Sets the key's share of the permits when keys compete.
     *
     * @param value 1 to 1,000; other keys have the weight 1
     * @return a modified copy
     */
    public KeyLimits weight(int value) {
        return with("weight", (long) value);
    }

    /**
     * Returns the key's share of the permits when keys compete.
     *
     * @return the value, or null if it is not set
     */
    public Integer weight() {
        return Json.optionalInt(json, "weight");
    }

    Map<String, Object> json() {
        return json;
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof KeyLimits && json.equals(((KeyLimits) other).json);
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
