package io.github.raftsman;

import java.util.Map;
import java.util.Objects;

/** Compares a parameter or a result with a fixed text, for {@link Step#onlyIf}. Conditions are immutable. */
public final class Condition {
    private final Job operand;
    private final String value;
    private final boolean isNegated;

    private Condition(Job operand, String value, boolean isNegated) {
        this.operand = operand;
        this.value = Objects.requireNonNull(value, "value");
        this.isNegated = isNegated;
    }

    /**
     * Holds if a parameter has this value. One that is not set counts as empty.
     *
     * @param name the parameter's name
     * @param value the text to compare with
     * @return the condition
     */
    public static Condition param(String name, String value) {
        return new Condition(Job.changes().with("param", name), value, false);
    }

    /**
     * Holds if the whole result of a step is this text.
     *
     * @param step a step with one child, which becomes a predecessor
     * @param value the text to compare with
     * @return the condition
     */
    public static Condition result(String step, String value) {
        return field(step, "", value);
    }

    /**
     * Holds if a field in the JSON result of a step has this value.
     *
     * @param step a step with one child, which becomes a predecessor
     * @param path a path such as {@code checks.0.state}
     * @param value the text to compare with
     * @return the condition
     */
    public static Condition field(String step, String path, String value) {
        return new Condition(Job.changes().with("result_of", step).with("field", path), value, false);
    }

    /**
     * Returns the opposite condition.
     *
     * @return a modified copy
     */
    public Condition negate() {
        return new Condition(operand, value, !isNegated);
    }

    Map<String, Object> json() {
        return operand.with(isNegated ? "not_equals" : "equals", value).json();
    }
}
