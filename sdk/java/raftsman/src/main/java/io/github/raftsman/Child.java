package io.github.raftsman;

import java.nio.charset.StandardCharsets;
import java.util.Map;

/** A child job of a step; see {@link RunHandle#children}. */
public final class Child {
    private final Map<String, Object> json;

    Child(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the child's index within its step.
     *
     * @return 0 or more
     */
    public int index() {
        return (int) Json.number(json, "index", 0);
    }

    /**
     * Returns the child's job id.
     *
     * @return an id such as {@code 42.0}
     */
    public String jobId() {
        return Json.text(json, "job_id", "");
    }

    /**
     * Returns the key of the child's item, or the TaskTracker of a broadcast.
     *
     * @return the key, or an empty string if there is none
     */
    public String key() {
        return Json.text(json, "key", "");
    }

    /**
     * Returns the child's state.
     *
     * @return the state of its only run
     */
    public JobState state() {
        return Json.enumValue(JobState.class, json, "state", JobState.UNKNOWN);
    }

    /**
     * Returns the first 4 KiB of the child's result. A fan-out keeps results only if a later step follows it.
     *
     * @return the result bytes, or an empty array if there are none
     */
    public byte[] bytes() {
        byte[] bytes = Json.bytes(json, "result");
        return bytes == null ? new byte[0] : bytes;
    }

    /**
     * Returns {@link #bytes}, decoded as UTF-8.
     *
     * @return the result text, or an empty string if there is none
     */
    public String text() {
        return new String(bytes(), StandardCharsets.UTF_8);
    }

    /**
     * Returns the start of the child's error message.
     *
     * @return the message, or an empty string if there was no error
     */
    public String error() {
        return Json.text(json, "error", "");
    }

    /**
     * Returns whether the child has started steps of its own.
     *
     * @return true for a nested workflow
     */
    public boolean hasSteps() {
        return Boolean.TRUE.equals(json.get("has_steps"));
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
