package io.github.raftsman;

import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.util.Map;

/** A signal that its run has not received yet. */
public final class UnreadSignal {
    private final Map<String, Object> json;

    UnreadSignal(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the signal's name.
     *
     * @return the name
     */
    public String name() {
        return Json.text(json, "name", "");
    }

    /**
     * Returns the signal's payload.
     *
     * @return the bytes; a list from the cluster has only the first 1 KiB
     */
    public byte[] bytes() {
        byte[] bytes = Json.bytes(json, "payload");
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
     * Returns the size of the whole payload.
     *
     * @return the size in bytes
     */
    public int size() {
        return (int) Json.number(json, "payload_bytes", 0);
    }

    /**
     * Returns when the signal was stored.
     *
     * @return a time on the cluster's clock
     */
    public Instant sendTime() {
        return Json.instant(json, "send_time");
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
