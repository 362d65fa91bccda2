package io.github.raftsman;

import java.time.Duration;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;

/** Reads and writes the checkpoints of one execution's run, and caches them. Writes can be concurrent. */
final class CheckpointStore {
    static final String READ_PATH = "/v1/checkpoints/read";
    static final String WRITE_PATH = "/v1/checkpoints/write";

    /** For how long and how often the write of finished work is retried after a stop request or an interrupt. */
    private static final Duration STORE_GRACE = Duration.ofSeconds(1);

    private static final Duration STORE_RETRY_DELAY = Duration.ofMillis(50);

    private final StepChannel channel;
    private final Supplier<Map<String, Object>> progressFields;
    private final Map<String, Checkpoint> cache = new ConcurrentHashMap<>();
    private final Map<String, Long> lastSequences = new HashMap<>();
    private boolean needsRead;

    private final WaitOrder order;

    CheckpointStore(
            StepChannel channel,
            Map<String, Object> push,
            Supplier<Map<String, Object>> progressFields,
            WaitOrder order) {
        this.order = order;
        this.channel = channel;
        this.progressFields = progressFields;
        this.needsRead = Boolean.TRUE.equals(push.get("has_checkpoints"));
    }

    /** Returns null if the run has no such checkpoint. The first call reads those of earlier executions. */
    synchronized Checkpoint get(String name) {
        if (needsRead) {
            new Pages<>(this::readPage, "checkpoints", Checkpoint::new).forEach(read -> cache.put(read.name(), read));
            cache.values().forEach(order::remember);
            needsRead = false;
        }
        return cache.get(name);
    }

    /** Returns the checkpoints that {@link #get} has read, and those that were written since. */
    Collection<Checkpoint> all() {
        return cache.values();
    }

    private Map<String, Object> readPage(String token) {
        return channel.post(READ_PATH, Collections.singletonMap("page_token", token));
    }

    synchronized long nextSequence(String name) {
        Checkpoint stored = get(name);
        return lastSequences.merge(name, stored == null ? 1 : stored.sequence() + 1, (last, first) -> last + 1);
    }

    /** Returns how many checkpoints the run will have when these are stored. */
    int countWith(Set<String> running) {
        Set<String> names = new HashSet<>(running);
        names.addAll(cache.keySet());
        // The mark has no name, and is not a checkpoint.
        names.remove("");
        return names.size();
    }

    /** Like {@link #write}, for finished work, which is worth retrying even after a stop request. */
    Checkpoint writeDespiteStop(String name, String operation, Object argument) {
        Long deadline = null;
        boolean wasInterrupted = false;
        try {
            while (true) {
                wasInterrupted |= Thread.interrupted();
                try {
                    return write(name, operation, argument);
                } catch (UnavailableException e) {
                    if (deadline == null) {
                        deadline = MonotonicClock.deadlineAfter(STORE_GRACE);
                    }
                    if (MonotonicClock.hasPassed(deadline)) {
                        throw e;
                    }
                }
                OpenCalls.pause(STORE_RETRY_DELAY);
            }
        } finally {
            if (wasInterrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    /** Returns the checkpoint as it is now stored, or null if the run must park. */
    Checkpoint write(String name, String operation, Object argument) {
        Map<String, Object> fields = new LinkedHashMap<>();
        fields.put("name", name);
        fields.put(operation, argument);
        Map<String, Object> response = send(fields);
        order.noteActivity(Duration.ZERO);
        return Boolean.TRUE.equals(response.get("park")) ? null : new Checkpoint(Json.object(response, "checkpoint"));
    }

    /** Returns the response to a write, and caches its checkpoint. */
    Map<String, Object> send(Map<String, Object> request) {
        Map<String, Object> fields = new LinkedHashMap<>(progressFields.get());
        fields.putAll(request);
        Map<String, Object> response = channel.post(WRITE_PATH, fields);
        Checkpoint stored = new Checkpoint(Json.object(response, "checkpoint"));
        // The responses to concurrent saves can arrive in any order.
        cache.merge(stored.name(), stored, (old, written) -> old.sequence() > written.sequence() ? old : written);
        return response;
    }
}
