package io.github.raftsman;

import io.github.raftsman.internal.JsonReader;
import java.lang.reflect.Type;
import java.time.Instant;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/** A schedule that the application declares, and its comparison with the job that the cluster has stored. */
final class Schedule {

    final Job job;
    /** The payload's type, or {@code byte[]} if the application encoded the payload itself. */
    final Type payloadType;

    Schedule(Job job, Type payloadType) {
        this.job = job;
        this.payloadType = payloadType;
    }

    /** Returns whether the registration depends on the stored job. */
    boolean needsStoredJob() {
        return job.json().containsKey("repeat") || job.payload().length > 0 || payloadType == String.class;
    }

    /** Keeps the stored bytes and media type if they mean the same value, because any change restarts a schedule. */
    Job keepingEncodingOf(Job stored, Payloads payloads) {
        if (stored.hasSecretPayload() || !hasSamePayload(stored, payloads)) {
            return job;
        }
        boolean wasUnlabelled = payloadType == String.class
                && job.contentType().equals(Texts.MEDIA_TYPE)
                && stored.contentType().equals("application/octet-stream");
        return (wasUnlabelled ? job.contentType(stored.contentType()) : job).payload(stored.payload());
    }

    /** Returns whether this interval schedule has run to its end, on a cluster that has no dry runs. */
    boolean hasFinishedAs(JobStatus status, Payloads payloads) {
        Job stored = status.job();
        return job.json().containsKey("repeat")
                && hasReachedItsEnd(status.json())
                && timing(job).equals(timing(stored))
                && kind(job.json()).equals(kind(stored.json()))
                && stored.params().entrySet().containsAll(job.params().entrySet())
                && hasSamePayload(stored, payloads)
                && hasSameSteps(stored, payloads);
    }

    /** Returns whether the cluster rejected the schedule only because it has no occurrence left. */
    static boolean isPastItsEnd(RaftsmanException rejection) {
        Map<String, String> fields = rejection.fieldViolations();
        return !fields.isEmpty()
                && fields.keySet().stream()
                        .allMatch(field ->
                                hasNoOccurrence(rejection.fieldReasons.getOrDefault(field, ""), fields.get(field)));
    }

    /** An older JobTracker returns no reason. */
    private static boolean hasNoOccurrence(String reason, String text) {
        return reason.isEmpty()
                ? text.contains("leaves no occurrence") || text.contains("never fires after")
                : reason.equals("NO_OCCURRENCE");
    }

    /** The job's state cannot tell, because a cancelled or pruned schedule shows the state of its last run. */
    private boolean hasReachedItsEnd(Map<String, Object> status) {
        if (status.get("end_time") == null) {
            return false;
        }
        Map<String, Object> repeat = Json.object(job.json(), "repeat");
        long count = Json.number(repeat, "count", 0);
        Instant last = Json.instant(Json.object(status, "run"), job.isFixedDelay() ? "end_time" : "planned_time");
        Instant end = Json.instant(job.json(), "end_time");
        return (count > 0 && occurrences(status) >= count)
                || (last != null
                        && end != null
                        && !last.plus(Json.duration(repeat, "interval")).isBefore(end));
    }

    /** The counts cover only retained runs, so the number of the last run is a second lower bound. */
    private static long occurrences(Map<String, Object> status) {
        Map<String, Object> counts = Json.object(status, "counts");
        long retained = counts.keySet().stream()
                .mapToLong(state -> Json.number(counts, state, 0))
                .sum();
        String runId = Json.text(Json.object(status, "run"), "run_id", "");
        long numbered = runId.isEmpty() ? 0 : Long.parseLong(runId.substring(runId.indexOf('/') + 1)) + 1;
        return Math.max(retained, numbered + Json.number(counts, "skipped", 0));
    }

    private static List<Object> timing(Job job) {
        Map<String, Object> repeat = Json.object(job.json(), "repeat");
        return Arrays.asList(
                Json.duration(repeat, "interval"),
                job.isFixedDelay(),
                Math.max(0, Json.number(repeat, "count", 0)),
                Json.instant(repeat, "first_time"),
                Json.instant(job.json(), "start_time"),
                Json.instant(job.json(), "end_time"));
    }

    /** The cluster stores a workflow without a kind under the kind {@code workflow}. */
    private static String kind(Map<String, Object> jobOrStep) {
        String kind = Json.text(jobOrStep, "kind", "");
        return kind.isEmpty() && !Json.objects(jobOrStep, "steps").isEmpty() ? "workflow" : kind;
    }

    /** Compares the work of the steps, in any order. */
    private boolean hasSameSteps(Job stored, Payloads payloads) {
        Map<List<Object>, Job> storedSteps = new HashMap<>();
        Json.objects(stored.json(), "steps").forEach(step -> storedSteps.put(work(step), Job.ofJson(step)));
        for (Map<String, Object> json : Json.objects(job.json(), "steps")) {
            Schedule step = new Schedule(Job.ofJson(json), byte[].class);
            Job storedStep = storedSteps.remove(work(json));
            if (storedStep == null
                    || !step.hasSamePayload(storedStep, payloads)
                    || !step.hasSameSteps(storedStep, payloads)) {
                return false;
            }
        }
        return storedSteps.isEmpty();
    }

    /**
     * Returns the fields of a step that say what runs, with the defaults that the cluster shows and a request omits.
     * The cluster rewrites other fields, such as retries and gates.
     */
    private static List<Object> work(Map<String, Object> step) {
        Map<String, Object> condition = Json.object(step, "only_if");
        String when = Json.text(step, "when", "");
        return Arrays.asList(
                Json.text(step, "name", ""),
                kind(step),
                Json.text(step, "node_group", ""),
                Json.stringMap(step, "params"),
                Json.text(step, "payload_from", ""),
                new HashSet<>(Json.strings(step, "after")),
                when.endsWith("FAILURE"),
                when.endsWith("ALWAYS"),
                Json.text(step, "approval", "false"),
                Json.text(step, "signal", ""),
                Json.text(step, "optional", "false"),
                Json.text(step, "items_from", ""),
                Json.text(step, "each_item", "false"),
                Json.number(step, "shards", 0),
                Json.text(step, "auto_shards", "false"),
                Json.text(step, "broadcast", "false"),
                Json.text(condition, "param", ""),
                Json.text(condition, "result_of", ""),
                Json.text(condition, "field", ""),
                condition.get("equals"),
                condition.get("not_equals"));
    }

    private boolean hasSamePayload(Job stored, Payloads payloads) {
        byte[] ours = job.payload();
        byte[] theirs = stored.payload();
        if (Arrays.equals(ours, theirs)) {
            return true;
        }
        try {
            return Texts.isJsonType(job.contentType())
                    && (isSameJson(ours, theirs) || differsInSetOrder(ours, theirs, payloads));
        } catch (IllegalArgumentException | RaftsmanException undecodable) {
            return false;
        }
    }

    /** Only the type distinguishes a set from a list. */
    private boolean differsInSetOrder(byte[] ours, byte[] theirs, Payloads payloads) {
        // Decoding ignores unknown fields, so it would not notice that one was removed.
        if (!Payloads.isJson(payloadType) || !Objects.equals(withoutOrder(parse(ours)), withoutOrder(parse(theirs)))) {
            return false;
        }
        Object our = payloads.decode(ours, payloadType);
        Object their = payloads.decode(theirs, payloadType);
        return Objects.equals(our, their)
                || isSameJson(payloads.encode(our, payloadType), payloads.encode(their, payloadType));
    }

    /** Replaces each array with the counts of its members. */
    private static Object withoutOrder(Object json) {
        Map<Object, Object> result = new HashMap<>();
        if (json instanceof Map) {
            ((Map<?, ?>) json).forEach((name, value) -> result.put(name, withoutOrder(value)));
        } else if (json instanceof List) {
            ((List<?>) json)
                    .forEach(member -> result.merge(withoutOrder(member), 1, (count, one) -> (Integer) count + 1));
        } else {
            return json;
        }
        return result;
    }

    private static boolean isSameJson(byte[] one, byte[] other) {
        return Objects.equals(parse(one), parse(other));
    }

    private static Object parse(byte[] json) {
        return JsonReader.readExact(Texts.decode(json));
    }
}
