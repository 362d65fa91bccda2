package io.github.raftsman;

import io.github.raftsman.internal.JsonReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/** The return value of a runner: an {@link Action} with an optional result or error message. */
public final class Result {
    /** The cluster's limit for a result. */
    static final int BYTES_MAX = 64 << 10;

    private static final byte[] EMPTY = {};

    static final Result PARKED = new Result(Action.EXECUTE_LATER, EMPTY, "", null);

    private final Action action;
    private final byte[] value;
    private final String error;
    private final Duration retryAfter;
    private final Map<String, Object> stepFields;
    private final boolean isUntruncated;
    private final Throwable cause;

    private Result(Action action, byte[] value, String error, Duration retryAfter) {
        this(action, value, error, retryAfter, Collections.<String, Object>emptyMap(), false, null);
    }

    private Result(
            Action action,
            byte[] value,
            String error,
            Duration retryAfter,
            Map<String, Object> stepFields,
            boolean isUntruncated,
            Throwable cause) {
        this.cause = cause;
        this.isUntruncated = isUntruncated;
        this.stepFields = stepFields;
        this.action = Objects.requireNonNull(action, "action");
        this.value = value;
        this.error = error == null ? "" : error;
        this.retryAfter = retryAfter;
    }

    /**
     * Reports success without a result.
     *
     * @return an {@link Action#EXECUTE_SUCCESS} result
     */
    public static Result success() {
        return new Result(Action.EXECUTE_SUCCESS, EMPTY, "", null);
    }

    /**
     * Reports success with a text result.
     *
     * @param text the result, or null for none; above 64 KiB in UTF-8, only the beginning and end are retained,
     *     but a JSON object or array fails as with {@link #untruncated}
     * @return an {@link Action#EXECUTE_SUCCESS} result
     */
    public static Result success(String text) {
        return new Result(
                Action.EXECUTE_SUCCESS, text == null ? EMPTY : text.getBytes(StandardCharsets.UTF_8), "", null);
    }

    /**
     * Reports success with a binary result.
     *
     * @param bytes the result; above 64 KiB, it is treated as in {@link #success(String)}
     * @return an {@link Action#EXECUTE_SUCCESS} result
     */
    public static Result success(byte[] bytes) {
        return new Result(Action.EXECUTE_SUCCESS, bytes.clone(), "", null);
    }

    /**
     * Reports success with a message for people to read, which is truncated above 64 KiB even if it is JSON.
     *
     * @param text the message, or null for none
     * @return an {@link Action#EXECUTE_SUCCESS} result
     */
    public static Result excerpt(String text) {
        return success(text == null ? null : Excerpt.of(text, BYTES_MAX));
    }

    /**
     * Reports success, and continues the run as a workflow.
     *
     * @param steps steps within the job's {@link Job#maySpawn(String)} list; without any, the run simply succeeds
     * @return an {@link Action#EXECUTE_SUCCESS} result
     */
    public static Result steps(Step... steps) {
        return steps(Arrays.asList(steps), OnFailure.CONTINUE);
    }

    /**
     * Reports success, and continues the run as a workflow with a failure policy.
     *
     * @param steps steps within the job's {@link Job#maySpawn(String)} list; without any, the run simply succeeds
     * @param rule what happens to the other steps when one fails
     * @return an {@link Action#EXECUTE_SUCCESS} result
     */
    public static Result steps(List<Step> steps, OnFailure rule) {
        if (steps.isEmpty()) {
            return success();
        }
        Job workflow = Job.changes().steps(steps).onFailure(rule);
        return new Result(Action.EXECUTE_SUCCESS, EMPTY, "", null, workflow.json(), false, null);
    }

    /**
     * Reports a permanent failure. The run is not retried.
     *
     * @param error a human-readable reason
     * @return an {@link Action#EXECUTE_FAILED} result
     */
    public static Result failed(String error) {
        return new Result(Action.EXECUTE_FAILED, EMPTY, error, null);
    }

    /**
     * Requests a retry after the delay of the job's retry policy.
     *
     * @param error a human-readable reason
     * @return an {@link Action#EXECUTE_LATER} result
     */
    public static Result later(String error) {
        return new Result(Action.EXECUTE_LATER, EMPTY, error, null);
    }

    /**
     * Requests a retry after the given delay.
     *
     * @param error a human-readable reason
     * @param retryAfter the delay; at least 1 ms
     * @return an {@link Action#EXECUTE_LATER} result
     */
    public static Result later(String error, Duration retryAfter) {
        return new Result(Action.EXECUTE_LATER, EMPTY, error, retryAfter);
    }

    /**
     * Reports an unexpected error, as if the runner had thrown. The run is retried according to the job's retry policy.
     *
     * @param error a human-readable description
     * @return an {@link Action#EXECUTE_EXCEPTION} result
     */
    public static Result exception(String error) {
        return new Result(Action.EXECUTE_EXCEPTION, EMPTY, error, null);
    }

    /**
     * Creates a result from all of its parts.
     *
     * @param action the outcome of the execution
     * @param value the result bytes, or null for none
     * @param error the error message, or null for none
     * @param retryAfter the delay before the retry, or null to use the job's retry policy
     * @return the result
     */
    public static Result of(Action action, byte[] value, String error, Duration retryAfter) {
        return new Result(action, value == null ? EMPTY : value.clone(), error, retryAfter);
    }

    /**
     * Returns the action with which an execution ends if its runner throws an exception.
     *
     * @param thrown the exception
     * @return {@link Action#EXECUTE_EXCEPTION}, except for a {@link PermanentFailureException}, a
     *     {@link RetryLaterException} or a {@link JobParkedError}
     */
    public static Action actionOf(Throwable thrown) {
        return thrown instanceof PermanentFailureException
                ? Action.EXECUTE_FAILED
                : thrown instanceof RetryLaterException || thrown instanceof JobParkedError
                        ? Action.EXECUTE_LATER
                        : Action.EXECUTE_EXCEPTION;
    }

    /**
     * Forbids truncation. A success with more than 65,536 bytes then ends the run as {@link Action#EXECUTE_FAILED},
     * without a retry. The results of typed jobs always behave this way.
     *
     * @return a modified copy
     */
    public Result untruncated() {
        return new Result(action, value, error, retryAfter, stepFields, true, cause);
    }

    /**
     * Names the exception behind a failure that the runner returns instead of throwing. The cluster groups failures by
     * the exception's type and place. The action and the error message stay as they are.
     *
     * @param thrown the exception that the runner has caught
     * @return a modified copy
     */
    public Result causedBy(Throwable thrown) {
        return isParked() ? this : new Result(action, value, error, retryAfter, stepFields, isUntruncated, thrown);
    }

    /** Returns a copy with more text at the end of its error. */
    Result withErrorSuffix(String suffix) {
        return new Result(action, value, error + suffix, retryAfter, stepFields, isUntruncated, cause);
    }

    /** Returns the argument of {@link #causedBy}, or null. */
    Throwable cause() {
        return cause;
    }

    /** Returns a failure if the value of a success is too large and must not be truncated, and otherwise this result. */
    Result withinLimit() {
        return action == Action.EXECUTE_SUCCESS && value.length > BYTES_MAX && (isUntruncated || isJsonContainer())
                ? failed("the result has " + value.length + " bytes; at most " + BYTES_MAX + " are allowed")
                : this;
    }

    private boolean isJsonContainer() {
        try {
            Object parsed = JsonReader.read(text());
            return parsed instanceof Map || parsed instanceof List;
        } catch (IllegalArgumentException notJson) {
            return false;
        }
    }

    /**
     * Returns the outcome of the execution.
     *
     * @return the action; never null
     */
    public Action action() {
        return action;
    }

    /**
     * Returns whether the execution ended because its run waits or snoozes. That is not a failure and uses no retry.
     *
     * @return true if the run is parked; the action is then {@link Action#EXECUTE_LATER}
     */
    public boolean isParked() {
        return this == PARKED;
    }

    /**
     * Returns the result value.
     *
     * @return the result bytes, or an empty array if there is no value
     */
    public byte[] bytes() {
        return value.clone();
    }

    /**
     * Returns the result value, decoded as UTF-8.
     *
     * @return the result text, or an empty string if there is no value
     */
    public String text() {
        return new String(value, StandardCharsets.UTF_8);
    }

    /**
     * Returns the error message.
     *
     * @return the message, or an empty string if there was no error
     */
    public String error() {
        return error;
    }

    /**
     * Returns the retry delay that the runner requested.
     *
     * @return the delay, or null if the job's retry policy applies
     */
    public Duration retryAfter() {
        return retryAfter;
    }

    /** Returns the returned steps as fields of an Emit request, or an empty map if there are none. */
    Map<String, Object> stepFields() {
        return stepFields;
    }

    @Override
    public String toString() {
        String detail = error.isEmpty() ? text() : error;
        return detail.isEmpty() ? action.toString() : action + ": " + detail;
    }
}
