package io.github.raftsman;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Repeats the cluster's simple checks for jobs that it does not see at once: outbox rows and recorded submits. It must
 * never reject a job that the cluster accepts, so it leaves a value that it cannot read to the cluster.
 */
final class JobChecks {
    private static final int NAME_CHARS_MAX = 64;
    private static final long DAY_MS = 86_400_000;
    private static final long TEN_YEARS_MS = 3660 * DAY_MS;
    private static final long RETRY_DELAY_MS_MAX = 30 * DAY_MS;

    private final Job job;
    private final Map<String, String> violations = new LinkedHashMap<>();

    private JobChecks(Job job) {
        this.job = job;
    }

    /** Takes a job that has its defaults. */
    static void requireValid(Job job) {
        JobChecks checks = new JobChecks(job);
        checks.checkNames();
        checks.checkSizes();
        checks.checkRanges();
        checks.checkCombinations();
        if (!checks.violations.isEmpty()) {
            List<String> problems = new ArrayList<>();
            checks.violations.forEach((field, problem) -> problems.add(field + ": " + problem));
            throw new InvalidRequestException(
                    "INVALID_ARGUMENT", "the job is invalid: " + String.join("; ", problems), checks.violations);
        }
    }

    private void checkNames() {
        name("task_id", text("task_id"), Ids.CALLER_ID_MAX);
        name("node_group", text("node_group"), NAME_CHARS_MAX);
        if (!hasAny("steps", "command", "http")) {
            name("kind", text("kind"), NAME_CHARS_MAX);
        }
        if (hasAny("gate")) {
            name("gate.name", text("gate.name"), NAME_CHARS_MAX);
            printable("gate.key", text("gate.key"));
        }
        for (String field : Arrays.asList("content_type", "submit_node_group", "owner", "failure_handler")) {
            if (!text(field).isEmpty()) {
                name(field, text(field), NAME_CHARS_MAX);
            }
        }
        List<String> tags = job.tags();
        for (int i = 0; i < tags.size(); i++) {
            name("tags[" + i + "]", tags.get(i), NAME_CHARS_MAX);
        }
    }

    private void checkSizes() {
        List<Map.Entry<String, String>> params = new ArrayList<>(job.params().entrySet());
        params.addAll(Json.stringMap(job.json(), "secret_params").entrySet());
        long paramBytes = params.stream()
                .mapToLong(param -> bytes(param.getKey()) + bytes(param.getValue()))
                .sum();
        size("payload", job.payload().length, 1 << 20, "bytes");
        size("params", params.size(), 128, "entries");
        size("params", paramBytes, 64 << 10, "bytes");
        size("tags", new HashSet<>(job.tags()).size(), 16, "entries");
        textSize("description", 1024);
        textSize("gate.key", 256);
        textSize("cron.expression", 256);
        textSize("trace.traceparent", 1024);
        textSize("trace.tracestate", 1024);
    }

    private void checkRanges() {
        count("retry.retries_max", 10_000);
        count("retry.exponential.jitter_percent", 100);
        count("reclaims_max", 1000);
        duration("retry.fixed", 0, RETRY_DELAY_MS_MAX);
        long initial = duration("retry.exponential.initial", 1, RETRY_DELAY_MS_MAX);
        duration("retry.exponential.max", initial, RETRY_DELAY_MS_MAX);
        long delay = duration("debounce.delay", 1, TEN_YEARS_MS);
        duration("debounce.max_wait", delay, TEN_YEARS_MS);
        duration("run_timeout", 1, TEN_YEARS_MS);
        duration("start_deadline", 1, TEN_YEARS_MS);
        duration("misfire_after", 0, TEN_YEARS_MS);
        duration("repeat.interval", 1, TEN_YEARS_MS);
        duration("spread", 1, DAY_MS);
        duration("notify.running_longer_than", 1, TEN_YEARS_MS);
        duration("notify.no_success_for", 1, TEN_YEARS_MS);
        duration("notify.finish_within", 1, TEN_YEARS_MS);
        // The cluster can read a negative delay only in seconds, which Job.triggerDelay does not write.
        if (text("trigger_delay").matches("-[0-9]+ms")) {
            reject("trigger_delay", "is negative; give a duration of zero or more");
        }
    }

    private void checkCombinations() {
        String handler = text("failure_handler");
        if (!handler.isEmpty()
                && Arrays.asList(job.kind(), "sh", "raftsman.http").contains(handler)) {
            reject("failure_handler", "is " + handler + "; name the kind of a separate function of your own worker");
        }
        if (hasAny("debounce") && hasAny("trigger_time", "trigger_delay", "cron", "repeat")) {
            reject("debounce", "applies only to real-time jobs; remove it or the schedule");
        }
        if (job.isAtMostOnce() && number("retry.retries_max") > 0) {
            reject("at_most_once", "cannot be combined with retries; remove it, or set retry.retries_max to 0");
        }
    }

    private void name(String field, String name, int charsMax) {
        if (name.isEmpty()) {
            reject(field, "is empty; give 1 to " + charsMax + " printable characters");
        }
        size(field, name.codePointCount(0, name.length()), charsMax, "characters");
        printable(field, name);
    }

    private void printable(String field, String text) {
        if (text.chars().anyMatch(Character::isISOControl)) {
            reject(field, "contains a control character; only printable characters are allowed");
        }
    }

    private void textSize(String field, int bytesMax) {
        size(field, bytes(text(field)), bytesMax, "bytes");
    }

    private void size(String field, long size, long max, String unit) {
        if (size > max) {
            reject(field, "has " + size + " " + unit + "; at most " + max + " are allowed");
        }
    }

    private void count(String field, long max) {
        long count = number(field);
        if (count < 0 || count > max) {
            reject(field, "is " + count + "; must be between 0 and " + max);
        }
    }

    /** Returns the field's milliseconds if it is set and valid, and otherwise 0. */
    private long duration(String field, long msMin, long msMax) {
        String text = text(field);
        if (text.isEmpty()) {
            return 0;
        }
        long ms;
        try {
            ms = text.startsWith("-")
                    ? -Json.parseDuration(text.substring(1)).toMillis()
                    : Json.parseDuration(text).toMillis();
        } catch (IllegalArgumentException e) {
            return 0;
        }
        if (ms < msMin || ms > msMax) {
            reject(field, "is " + text + "; must be between " + msMin + "ms and " + msMax / DAY_MS + "d");
            return 0;
        }
        return ms;
    }

    private void reject(String field, String problem) {
        violations.putIfAbsent(field, problem);
    }

    private boolean hasAny(String... fields) {
        return Arrays.stream(fields).anyMatch(field -> job.json().get(field) != null);
    }

    private String text(String path) {
        Object value = valueAt(job.json(), path);
        return value == null ? "" : value.toString();
    }

    private long number(String path) {
        Object value = valueAt(job.json(), path);
        return value instanceof Number ? ((Number) value).longValue() : 0;
    }

    private static Object valueAt(Map<String, Object> json, String path) {
        int dot = path.indexOf('.');
        return dot < 0 ? json.get(path) : valueAt(Json.object(json, path.substring(0, dot)), path.substring(dot + 1));
    }

    private static long bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8).length;
    }
}
