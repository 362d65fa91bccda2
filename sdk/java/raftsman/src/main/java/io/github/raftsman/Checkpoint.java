package io.github.raftsman;

import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.util.Map;

/** A named value that a run keeps for its later executions. */
public final class Checkpoint {
    private final Map<String, Object> json;

    Checkpoint(Map<String, Object> json) {
        this.json = json;
    }

    /** Returns the last concurrent wait that ended while this one was pending, or an empty string. */
    String precededBy() {
        return Json.text(json, "preceded_by", "");
    }

    /**
     * Returns the checkpoint's name.
     *
     * @return a name that is unique within the run
     */
    public String name() {
        return Json.text(json, "name", "");
    }

    /**
     * Returns the call that created the checkpoint.
     *
     * @return the kind; never null
     */
    public CheckpointKind kind() {
        return Json.enumValue(CheckpointKind.class, json, "kind", CheckpointKind.UNKNOWN);
    }

    /**
     * Returns the result, the cursor, or the payload of the received signal.
     *
     * @return the bytes; a list from the cluster has only the first 1 KiB
     */
    public byte[] bytes() {
        byte[] bytes = Json.bytes(json, "value");
        return bytes == null ? new byte[0] : bytes;
    }

    /**
     * Returns {@link #bytes}, decoded as UTF-8.
     *
     * @return the text
     */
    public String text() {
        return new String(bytes(), StandardCharsets.UTF_8);
    }

    /**
     * Returns the size of the whole value.
     *
     * @return the size in bytes
     */
    public int size() {
        return (int) Json.number(json, "value_bytes", 0);
    }

    /**
     * Returns whether this is a wait that has not ended.
     *
     * @return true while the run waits
     */
    public boolean isPending() {
        return Boolean.TRUE.equals(json.get("pending"));
    }

    /**
     * Returns whether the deadline passed before a signal arrived.
     *
     * @return true after a timeout
     */
    public boolean isTimedOut() {
        return Boolean.TRUE.equals(json.get("timed_out"));
    }

    /**
     * Returns the name of the awaited signal.
     *
     * @return the name, or an empty string for other kinds
     */
    public String signal() {
        return Json.text(json, "signal", "");
    }

    /**
     * Returns when a wait ends or times out.
     *
     * @return the time, or null if this is not a wait
     */
    public Instant deadline() {
        return Json.instant(json, "deadline");
    }

    /**
     * Returns when the checkpoint last changed.
     *
     * @return a time on the cluster's clock
     */
    public Instant updateTime() {
        return Json.instant(json, "update_time");
    }

    long sequence() {
        return Json.number(json, "sequence", 0);
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
