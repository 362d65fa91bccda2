package io.github.raftsman;

import io.github.raftsman.internal.JsonReader;
import java.lang.reflect.Type;
import java.util.Arrays;
import java.util.HashMap;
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

    /** Returns whether the cluster rejected the schedule only because it has no occurrence left. */
    static boolean isPastItsEnd(RaftsmanException rejection) {
        Map<String, String> fields = rejection.fieldViolations();
        return !fields.isEmpty()
                && fields.keySet().stream()
                        .allMatch(field -> "NO_OCCURRENCE".equals(rejection.fieldReasons.get(field)));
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
