package io.github.raftsman;

import java.nio.charset.StandardCharsets;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;

/** The immutable input of one child of a fan-out; see {@link JobContext#emit(Iterable)}. */
public final class Item {
    private final byte[] payload;
    private final String key;

    private Item(byte[] payload, String key) {
        this.payload = payload;
        this.key = key;
    }

    /**
     * Creates an item with a text payload.
     *
     * @param text the child's payload; at most 1 MiB in UTF-8
     * @return an item without a key
     */
    public static Item of(String text) {
        return new Item(text.getBytes(StandardCharsets.UTF_8), "");
    }

    /**
     * Creates an item with a binary payload.
     *
     * @param bytes the child's payload; at most 1 MiB
     * @return an item without a key
     */
    public static Item of(byte[] bytes) {
        return new Item(bytes.clone(), "");
    }

    /**
     * Sets the key, which names the child and selects the TaskTracker of a {@linkplain Step#sticky sticky} step.
     *
     * @param key at most 256 bytes in UTF-8
     * @return a modified copy
     */
    public Item key(String key) {
        return new Item(payload, Objects.requireNonNull(key, "key"));
    }

    /** Returns the size that counts towards the limit of a request. */
    int size() {
        return payload.length + key.getBytes(StandardCharsets.UTF_8).length;
    }

    Map<String, Object> json() {
        Map<String, Object> json = new LinkedHashMap<>();
        json.put("payload_base64", Json.base64(payload));
        json.put("key", key);
        return json;
    }
}
