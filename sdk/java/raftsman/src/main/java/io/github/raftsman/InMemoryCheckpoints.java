package io.github.raftsman;

import java.time.Duration;
import java.time.Instant;
import java.util.AbstractMap.SimpleEntry;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** Takes the place of the cluster for the checkpoints and signals of one run of a {@link JobTester}. */
final class InMemoryCheckpoints {
    /** The cluster's limits. */
    private static final Duration WAIT_MAX = Duration.ofDays(366);

    private final Map<String, Map<String, Object>> checkpoints = new LinkedHashMap<>();
    private final List<Map.Entry<String, byte[]>> inbox = new ArrayList<>();
    private boolean isAtMostOnce;

    InMemoryCheckpoints(Job job) {
        this.isAtMostOnce = job.isAtMostOnce();
    }

    synchronized boolean isAtMostOnce() {
        return isAtMostOnce;
    }

    synchronized void signal(String name, byte[] payload) {
        inbox.add(new SimpleEntry<>(name, payload));
    }

    synchronized List<Checkpoint> list() {
        return checkpoints.values().stream().map(Checkpoint::new).collect(Collectors.toList());
    }

    synchronized Map<String, Object> read() {
        return Collections.singletonMap("checkpoints", new ArrayList<>(checkpoints.values()));
    }

    /** Of concurrent waits, the one with the oldest signal continues, or else the shortest one. */
    synchronized Map<String, Object> write(Map<String, Object> request) {
        List<Map<String, Object>> others = new ArrayList<>(Json.objects(request, "concurrent_waits"));
        others.add(0, request);
        others.sort(Comparator.comparingInt(this::signalPosition).thenComparing(InMemoryCheckpoints::durationOf));
        Map<String, Object> first = others.remove(0);
        Map<String, Object> response = new HashMap<>(writeOne(first));
        for (Map<String, Object> other : others) {
            if (!response.containsKey("park") && !other.containsKey("snooze")) {
                Map<String, Object> pending = new HashMap<>();
                pending.put("name", other.get("name"));
                pending.put("kind", other.containsKey("receive") ? "SIGNAL" : "WAIT");
                pending.put("signal", Json.object(other, "receive").get("signal"));
                pending.put("pending", true);
                pending.put("preceded_by", first.get("name"));
                checkpoints.put(Json.text(other, "name", ""), pending);
            }
        }
        response.put("compared_waits", true);
        return response;
    }

    /** Returns the size of the inbox if it has no signal for this request. */
    private int signalPosition(Map<String, Object> request) {
        String signal = Json.text(Json.object(request, "receive"), "signal", null);
        int position = 0;
        while (position < inbox.size() && !inbox.get(position).getKey().equals(signal)) {
            position++;
        }
        return position;
    }

    private Map<String, Object> writeOne(Map<String, Object> request) {
        if (request.containsKey("at_most_once")) {
            isAtMostOnce = true;
            return Collections.emptyMap();
        }
        if (request.containsKey("snooze")) {
            checkWait(Json.duration(request, "snooze"));
            return Collections.singletonMap("park", true);
        }
        String name = Json.text(request, "name", "");
        if (checkpoints.size() == CheckpointCalls.NAMES_MAX && !checkpoints.containsKey(name)) {
            throw rejection(
                    "a run has at most " + CheckpointCalls.NAMES_MAX + " checkpoints; use a cursor for a long loop");
        }
        Map<String, Object> checkpoint = new LinkedHashMap<>(checkpoints.getOrDefault(name, Collections.emptyMap()));
        checkpoint.put("name", name);
        checkpoint.put("update_time", Json.time(Instant.now()));
        if (request.containsKey("result")) {
            checkpoint.put("kind", CheckpointKind.RESULT.name());
            // The reader leaves every field of this name unparsed.
            setValue(checkpoint, Json.bytes(Json.read(Texts.decode(Json.bytes(request, "result"))), "value"));
        } else if (request.containsKey("cursor")) {
            saveCursor(checkpoint, Json.object(request, "cursor"));
        } else {
            await(checkpoint, request);
        }
        checkpoints.put(name, checkpoint);
        return new Checkpoint(checkpoint).isPending()
                ? Collections.singletonMap("park", true)
                : Collections.singletonMap("checkpoint", checkpoint);
    }

    private static void saveCursor(Map<String, Object> checkpoint, Map<String, Object> cursor) {
        if (Json.number(cursor, "sequence", 0) > Json.number(checkpoint, "sequence", 0)) {
            checkpoint.put("kind", CheckpointKind.CURSOR.name());
            checkpoint.put("sequence", cursor.get("sequence"));
            setValue(checkpoint, Json.bytes(cursor, "value"));
        }
    }

    /** The second call for a wait comes from a resumed run, so its deadline counts as passed. */
    private void await(Map<String, Object> checkpoint, Map<String, Object> request) {
        Duration duration = durationOf(request);
        checkWait(duration);
        boolean isDue = checkpoint.containsKey("deadline") || duration.isZero() || duration.isNegative();
        checkpoint.putIfAbsent("deadline", Json.time(Instant.now().plus(duration)));
        String signal = Json.text(Json.object(request, "receive"), "signal", null);
        int position = signalPosition(request);
        byte[] payload = position < inbox.size() ? inbox.remove(position).getValue() : null;
        checkpoint.put("kind", (signal == null ? CheckpointKind.WAIT : CheckpointKind.SIGNAL).name());
        checkpoint.put("signal", signal);
        checkpoint.put("pending", payload == null && !isDue);
        checkpoint.put("timed_out", signal != null && payload == null && isDue);
        if (payload != null) {
            setValue(checkpoint, payload);
        }
    }

    private static Duration durationOf(Map<String, Object> request) {
        if (request.containsKey("snooze")) {
            return Json.duration(request, "snooze");
        }
        if (request.containsKey("wait")) {
            return Json.duration(request, "wait");
        }
        if (request.containsKey("wait_until")) {
            return Duration.between(Instant.now(), Json.instant(request, "wait_until"));
        }
        Duration timeout = Json.duration(Json.object(request, "receive"), "timeout");
        return timeout == null ? WAIT_MAX : timeout;
    }

    private void checkWait(Duration duration) {
        if (isAtMostOnce) {
            throw rejection("an at-most-once run cannot wait; wait first, and then call atMostOnce()");
        }
        if (duration.compareTo(WAIT_MAX) > 0) {
            throw rejection("a wait lasts at most " + WAIT_MAX.toDays() + " days");
        }
    }

    private static void setValue(Map<String, Object> checkpoint, byte[] value) {
        checkpoint.put("value_base64", Json.base64(value));
        checkpoint.put("value_bytes", value.length);
    }

    private static ConflictException rejection(String problem) {
        return new ConflictException("CHECKPOINT_REJECTED", problem, false, false, null);
    }
}
