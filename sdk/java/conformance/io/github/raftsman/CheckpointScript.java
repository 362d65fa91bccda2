package io.github.raftsman;

import java.nio.file.Files;
import java.nio.file.Paths;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;

/** Makes the context calls of a {@code script} command. */
final class CheckpointScript {
    private static final TypedJobs.Kind<String> UNENCODABLE =
            new TypedJobs.Kind<>("unencodable", String.class, any -> "\ud800", text -> text);

    private final JobContext job;
    private final Consumer<Map<String, Object>> events;

    CheckpointScript(JobContext job, Consumer<Map<String, Object>> events) {
        this.job = job;
        this.events = events;
    }

    static TypedJobs.Kind<?> kind(Map<String, Object> call) {
        String type = Json.text(call, "type", "text");
        return type.equals("unencodable") ? UNENCODABLE : TypedJobs.KINDS.get(type);
    }

    void run(List<Map<String, Object>> calls) {
        for (Map<String, Object> call : calls) {
            Map<String, Object> event = event("called", call);
            event.put("op", call.get("op"));
            try {
                if (Boolean.TRUE.equals(call.get("cleanup"))) {
                    job.cleanup(() -> event.put("value", call(call, kind(call))));
                } else {
                    event.put("value", call(call, kind(call)));
                }
            } catch (RuntimeException | Error thrown) {
                if (!Boolean.TRUE.equals(call.get("catch"))) {
                    throw thrown;
                }
                event.put("event", "caught");
                event.put("timeout", thrown instanceof SignalTimeoutException);
                event.put("message", thrown.getMessage());
            }
            events.accept(event);
        }
    }

    @SuppressWarnings("unchecked") // Every kind is defined with its class.
    private <T> Object call(Map<String, Object> call, TypedJobs.Kind<T> kind) {
        Class<T> type = (Class<T>) kind.definition.resultType();
        String name = Json.text(call, "name", null);
        switch (Json.text(call, "op", "")) {
            case "once":
                return kind.describe.apply(job.once(name, type, () -> {
                    events.accept(event("effect", call));
                    run(Json.objects(call, "calls"));
                    return kind.build.apply(call.get("value"));
                }));
            case "save":
                job.save(name, kind.build.apply(call.get("value")));
                return null;
            case "load":
                return job.load(name, type).map(kind.describe).orElse(null);
            case "wait":
                job.waitFor(name, duration(call, "duration"));
                return null;
            case "wait_until":
                job.waitUntil(name, Instant.ofEpochMilli(Json.number(call, "unix_ms", 0)));
                return null;
            case "receive":
                String signal = Json.text(call, "signal", "");
                Duration timeout = duration(call, "timeout");
                return kind.describe.apply(
                        name == null ? job.receive(signal, type, timeout) : job.receive(signal, type, timeout, name));
            case "receive_any":
                ReceivedSignal<T> first = job.receiveAny(Json.strings(call, "signals"), type, duration(call, "timeout"), name);
                return first.signal() + ':' + kind.describe.apply(first.payload());
            case "draining":
                return String.valueOf(job.isDraining());
            case "cursor_loop":
                cursorLoop(call, TypedJobs.KINDS.get("integer"));
                return null;
            case "snooze":
                job.snooze(duration(call, "duration"));
                return null;
            case "submit":
                try (JobClient client = JobClient.connect()) {
                    client.submit(Job.of("k").nodeGroup(name).taskId("single"));
                    client.submitAll(Collections.singletonList(Job.of("k").nodeGroup(name).taskId("batched")));
                }
                return null;
            case "at_most_once":
                job.atMostOnce();
                return null;
            case "key":
                return job.checkpointKey(name);
            case "progress":
                job.progress(Json.number(call, "percent", 0), 100);
                return null;
            case "emit":
                job.emit(Json.strings(call, "items"));
                return null;
            case "throw":
                throw new IllegalStateException(Json.text(call, "error", ""));
            case "hold":
                OpenCalls.pauseWhile(() -> !hasFile(call), Duration.ofDays(1));
                return null;
            case "parallel":
                runInParallel((List<List<Map<String, Object>>>) call.get("branches"), Json.text(call, "until", ""));
                return null;
            case "until_ending":
                untilEnding(name);
                return null;
            default:
                throw new IllegalArgumentException("unknown call: " + call);
        }
    }

    @SuppressWarnings("unchecked") // Every kind is defined with its class.
    private <T> void cursorLoop(Map<String, Object> call, TypedJobs.Kind<T> kind) {
        String name = Json.text(call, "name", null);
        long row = job.load(name, (Class<T>) kind.definition.resultType())
                .map(stored -> Long.parseLong(kind.describe.apply(stored).toString()))
                .orElse(0L);
        while (!hasFile(call)) {
            events.accept(event("effect", Collections.singletonMap("name", String.valueOf(row))));
            OpenCalls.pause(Duration.ofMillis(10));
            job.save(name, kind.build.apply(String.valueOf(++row)));
            if (job.isDraining()) {
                job.snooze(Duration.ZERO);
            }
        }
    }

    private static boolean hasFile(Map<String, Object> call) {
        return Files.exists(Paths.get(Json.text(call, "file", "")));
    }

    private void untilEnding(String name) {
        while (!job.isCancelled() && (name.isEmpty() || startsWork(name))) {
            LockSupport.parkNanos(Duration.ofMillis(20).toNanos());
        }
        LockSupport.parkNanos(Duration.ofMillis(100).toNanos());
    }

    private boolean startsWork(String name) {
        try {
            return job.once(name, Boolean.class, () -> {
                throw new ArithmeticException();
            });
        } catch (RuntimeException | JobStoppedError e) {
            return e instanceof ArithmeticException;
        }
    }

    private void runInParallel(List<List<Map<String, Object>>> branches, String until) {
        List<CompletableFuture<Void>> started = new ArrayList<>();
        for (List<Map<String, Object>> calls : branches) {
            started.add(CompletableFuture.runAsync(() -> run(calls), task -> new Thread(task).start()));
        }
        if (until.equals("started")) {
            return;
        }
        CompletableFuture<?>[] futures = started.toArray(new CompletableFuture<?>[0]);
        CompletableFuture<?> all = until.equals("first") ? CompletableFuture.anyOf(futures) : CompletableFuture.allOf(futures);
        if (until.equals("failure")) {
            started.forEach(branch -> branch.handle((none, thrown) -> thrown != null && all.completeExceptionally(thrown)));
        }
        try {
            all.join();
        } catch (CompletionException e) {
            if (e.getCause() instanceof Error) {
                throw (Error) e.getCause();
            }
            throw (RuntimeException) e.getCause();
        }
    }

    private static Duration duration(Map<String, Object> call, String field) {
        String text = Json.text(call, field, "");
        return text.startsWith("-") ? Json.parseDuration(text.substring(1)).negated() : Json.duration(call, field);
    }

    private Map<String, Object> event(String name, Map<String, Object> call) {
        Map<String, Object> event = new LinkedHashMap<>();
        event.put("event", name);
        event.put("execution", Long.toUnsignedString(job.fencingToken()));
        if (call.containsKey("name")) {
            event.put("name", call.get("name"));
        }
        return event;
    }
}
