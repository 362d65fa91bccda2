package io.github.raftsman;

import io.github.raftsman.internal.OrderedIds;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;

/**
 * Submits that are sent together. The lock of the {@link SubmitQueue} guards it.
 *
 * <p>The member with the latest deadline sends the request, and another one takes over if it is interrupted. A request
 * that may have been applied is only ever repeated unchanged. Otherwise it omits the members that have left.
 */
final class SubmitBatch {
    /** Larger batches save almost nothing more. */
    private static final int JOBS_MAX = 256;
    /** Two full batches fit into the window. */
    private static final int CHARS_MAX = 256 << 10;

    final List<SubmitCall> members = new ArrayList<>();
    /** The members without an outcome. The first part is being sent, and the rest are halves of rejected requests. */
    private final Deque<List<SubmitCall>> parts = new ArrayDeque<>();
    /** The idempotency key of the first part, or null before its first attempt. */
    private String key;

    /** Takes ready submits and their successors. */
    SubmitBatch(SubmitQueue.Lane lane) {
        SubmitCall next = lane.ready.peek();
        int chars = 0;
        do {
            if (next.predecessors.isEmpty()) {
                lane.ready.remove();
            }
            next.batch = this;
            next.lingers = false;
            members.add(next);
            chars += next.json.length();
            next = after(next);
        } while (next != null && lane.isShared && members.size() < JOBS_MAX && chars + next.json.length() <= CHARS_MAX);
        parts.push(new ArrayList<>(members));
    }

    private SubmitCall after(SubmitCall last) {
        for (SubmitCall later : last.successors) {
            if (later.lane == last.lane && later.predecessors.stream().allMatch(earlier -> earlier.batch == this)) {
                return later;
            }
        }
        return last.lane.ready.peek();
    }

    /** Returns false if no member is waiting any more. */
    boolean chooseSender() {
        while (!parts.isEmpty()) {
            SubmitCall latest = null;
            for (SubmitCall call : parts.element()) {
                if (!call.hasLeft && (latest == null || call.deadline - latest.deadline >= 0)) {
                    latest = call;
                }
            }
            if (latest != null) {
                latest.isSender = true;
                latest.wake();
                return true;
            }
            parts.pop();
            key = null;
        }
        return false;
    }

    int chars() {
        int chars = 0;
        for (SubmitCall call : parts.element()) {
            chars += call.json.length();
        }
        return chars;
    }

    /** Sets the content of the next attempt. */
    void beginAttempt(ApiClient.Request request) {
        List<SubmitCall> part = parts.element();
        boolean hasChanged = !request.maybeDone && part.removeIf(call -> call.hasLeft);
        SubmitCall first = part.get(0);
        if (hasChanged || key == null) {
            key = first.requestId != null ? first.requestId : OrderedIds.next();
        }
        request.key = key;
        for (SubmitCall call : part) {
            if (!call.hasLeft) {
                request.submitter = call.submitter;
            }
        }
        request.isShared = part.size() > 1;
        int results = request.isShared ? part.size() : first.batchSize;
        request.path = results > 0 ? "/v1/jobs/batch" : "/v1/jobs";
        request.body = () -> request.isShared ? join(part) : first.json;
        request.expecting("results", results);
        setMaybeDone(true);
    }

    private static String join(List<SubmitCall> part) {
        StringJoiner body = new StringJoiner(",", "{\"jobs\":[", "]}");
        part.forEach(call -> body.add(call.json));
        return body.toString();
    }

    void setMaybeDone(boolean maybeDone) {
        parts.element().forEach(call -> call.maybeDone = maybeDone);
    }

    /** Replaces a rejected request with its halves, which are sent one after the other. */
    void split() {
        List<SubmitCall> part = takePart();
        parts.push(new ArrayList<>(part.subList(part.size() / 2, part.size())));
        parts.push(new ArrayList<>(part.subList(0, part.size() / 2)));
    }

    /** Delivers the response, or the failure if the response is null. Returns the members, which must be woken. */
    List<SubmitCall> settle(Map<String, Object> response, RaftsmanException failure) {
        List<SubmitCall> part = takePart();
        List<Map<String, Object>> results = response != null && part.size() > 1
                ? Json.objects(response, "results")
                : Collections.nCopies(part.size(), response);
        for (int i = 0; i < part.size(); i++) {
            SubmitCall call = part.get(i);
            if (!call.hasLeft) {
                call.result = results.get(i);
                call.failure = failure;
                call.hasLeft = true;
            }
        }
        return part;
    }

    private List<SubmitCall> takePart() {
        key = null;
        return parts.pop();
    }
}
