package io.github.raftsman;

import java.time.Duration;
import java.time.Instant;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** A finished execution that the cluster has not acknowledged yet. */
final class Completion {
    private static final int ERROR_BYTES_MAX = 8 << 10;
    /** The reason of a dropped execution. It is never sent. */
    private static final String DROPPED = "DROPPED";

    final String token;
    /** The job log lines, which must be sent before the result or in it. */
    final LogBuffer lines;
    /** Whether the execution is returned to the cluster, without a result, to run elsewhere. */
    final boolean isReturned;
    /** The result in the format of the HTTP API, or the reason why an execution was not started. */
    final Map<String, Object> json;
    /** Whether this is the substitute for a result that the cluster rejected. */
    final boolean isReplacement;

    /** The error origin, or an empty map. It is separate from {@link #json}, because it is cut to the limit when sent. */
    private final Map<String, Object> origin = new LinkedHashMap<>();

    private final long createdAt = MonotonicClock.now();
    /** The last log lines, while they are to be sent in the result. Only the reporter's thread uses them. */
    private List<Map<String, Object>> attachedLines = Collections.emptyList();

    private Completion(
            String token, LogBuffer lines, boolean isReturned, Map<String, Object> json, boolean isReplacement) {
        this.token = token;
        this.lines = lines;
        this.isReturned = isReturned;
        this.json = json;
        this.isReplacement = isReplacement;
    }

    Completion(Execution execution, Result result, boolean isReturned) {
        this(execution.token, execution.lines, isReturned, new LinkedHashMap<>(), false);
        json.put("execution", execution.token);
        json.put("run_id", execution.runId());
        json.put("action", result.action().name());
        byte[] value = Excerpt.of(result.bytes(), Result.BYTES_MAX);
        if (value.length > 0) {
            json.put("result_base64", Json.base64(value));
        }
        if (!result.error().isEmpty()) {
            json.put("error", Excerpt.of(result.error(), ERROR_BYTES_MAX));
        }
        if (result.retryAfter() != null) {
            json.put("retry_after", Json.duration(result.retryAfter()));
        }
        json.put("start_time", Json.time(execution.startTime()));
        json.put("end_time", Json.time(Instant.now()));
        boolean isFailure = result.action() == Action.EXECUTE_EXCEPTION || result.action() == Action.EXECUTE_FAILED;
        // The place at which a stop request happens to reach the job is not the cause of its failure.
        if (isFailure && result.cause() != null && !isReturned && execution.stopReason() == null) {
            origin.putAll(ErrorOrigin.of(result.cause()));
        }
    }

    boolean hasOrigin() {
        return !origin.isEmpty();
    }

    /** Returns the result as a cluster with this {@code error_origin_bytes_max} accepts it. */
    Map<String, Object> resultFor(int originBytesMax) {
        Map<String, Object> result = new LinkedHashMap<>(json);
        if (hasOrigin()) {
            result.put("error_origin", ErrorOrigin.within(origin, originBytesMax));
        }
        if (hasAttachedLines()) {
            result.put("lines", attachedLines);
        }
        return result;
    }

    /** Makes the last log lines part of the result, if they have at most this size. */
    void attachLines(int bytesMax) {
        if (!isReturned) {
            attachedLines = lines.linesForResult(bytesMax);
        }
    }

    void detachLines() {
        attachedLines = Collections.emptyList();
    }

    boolean hasAttachedLines() {
        return !attachedLines.isEmpty();
    }

    /** Returns the approximate size of the result's variable parts in a request. */
    int chars() {
        return Json.text(json, "result_base64", "").length()
                + Json.text(json, "error", "").length()
                + (hasAttachedLines() ? Json.write(attachedLines).length() : 0);
    }

    /** Hands back an execution that cannot be started here. */
    static Completion unstarted(Execution execution, String reason) {
        return new Completion(
                execution.token, execution.lines, true, Collections.singletonMap("reason", reason), false);
    }

    /** Gives up an execution without a word. The cluster reclaims it when the polls no longer list it. */
    static Completion dropped(Execution execution) {
        return unstarted(execution, DROPPED);
    }

    boolean isDropped() {
        return returnReason().equals(DROPPED);
    }

    /** Returns why the execution is handed back, or an empty string if it has a result. */
    String returnReason() {
        return isReturned ? Json.text(json, "reason", "INTERRUPTED") : "";
    }

    /** Serializes everything that a later process needs to report this completion. */
    String toJson() {
        Map<String, Object> stored = new LinkedHashMap<>();
        stored.put("completed", json);
        stored.put("lines", lines.unacknowledged());
        if (hasOrigin()) {
            stored.put("error_origin", origin);
        }
        return Json.write(stored);
    }

    /** Restores a completion that an earlier process stored. */
    static Completion restore(String stored) {
        Map<String, Object> fields = Json.read(stored);
        Map<String, Object> completed = new LinkedHashMap<>(Json.object(fields, "completed"));
        completed.put("resent", true);
        Completion restored = new Completion(
                Json.text(completed, "execution", "0"),
                LogBuffer.restore(Json.objects(fields, "lines")),
                false,
                completed,
                false);
        restored.origin.putAll(Json.object(fields, "error_origin"));
        return restored;
    }

    /** Returns the failure to report in place of a result that the cluster rejected. */
    Completion asRejected(String message) {
        Map<String, Object> replacement = new LinkedHashMap<>(json);
        replacement.remove("result_base64");
        replacement.remove("retry_after");
        replacement.put("action", Action.EXECUTE_EXCEPTION.name());
        replacement.put("error", Excerpt.of("the cluster rejected the result: " + message, ERROR_BYTES_MAX));
        return new Completion(token, lines, false, replacement, true);
    }

    boolean isOlderThan(Duration age) {
        return MonotonicClock.hasPassed(createdAt + age.toNanos());
    }
}
