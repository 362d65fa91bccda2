package io.github.raftsman;

import io.github.raftsman.internal.OrderedIds;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/**
 * Takes each submit through the {@link SubmitQueue}, on its caller's thread.
 *
 * <p>An interrupt ends only retries, as it does for other requests. An interrupted thread therefore keeps its place
 * until an attempt of its lane fails.
 */
final class SubmitBatcher {
    /** While other batches are in flight, the next one collects jobs for at most this long, or twice that under load. */
    private static final Duration LINGER = Duration.ofMillis(5);
    /** How often an interrupted or closing thread checks whether it can stop waiting. */
    private static final long CHECK_NANOS = TimeUnit.MILLISECONDS.toNanos(10);
    /** Closing gives up if no submit has succeeded for this long, so that an outage does not hold up a shutdown. */
    private static final Duration DRAIN_IDLE_MAX = Duration.ofSeconds(5);
    /** A rejected member of a batch is sent again alone only if this much time remains. */
    private static final long RESEND_NANOS_MIN = TimeUnit.SECONDS.toNanos(1);

    private final SubmitQueue queue = new SubmitQueue();
    private final ApiClient api;
    private final Duration requestTimeout;
    private final Duration linger;
    private volatile long drainDeadline;
    private volatile boolean isClosed;

    SubmitBatcher(ApiClient api, Duration requestTimeout) {
        this(api, requestTimeout, LINGER);
    }

    SubmitBatcher(ApiClient api, Duration requestTimeout, Duration linger) {
        this.api = api;
        this.requestTimeout = requestTimeout;
        this.linger = linger;
    }

    /** Submits a job or a batch, and returns the response. A job without a request id may share its request. */
    Map<String, Object> submit(Map<String, Object> body, String requestId) {
        if (isClosed) {
            throw new UnavailableException("CLOSED", "the client is closed", false, false, null);
        }
        SubmitCall call = new SubmitCall(body, requestId, MonotonicClock.deadlineAfter(requestTimeout));
        Map<String, Object> result = perform(call);
        Map<String, Object> rejection = Json.object(result, "refusal");
        if (rejection.isEmpty()) {
            return result;
        }
        // A lone submit gets a more detailed error, but it could be accepted after a successor.
        if (!call.orderKeys.isEmpty() || requestId != null || nanosLeft(call) < RESEND_NANOS_MIN) {
            throw ErrorMapper.fromRejection(rejection);
        }
        return perform(new SubmitCall(body, OrderedIds.next(), call.deadline));
    }

    /** Rejects further submits, and waits for the queued ones while they make progress. */
    void close() {
        drainDeadline = MonotonicClock.deadlineAfter(DRAIN_IDLE_MAX);
        isClosed = true;
        while (!queue.isEmpty()
                && !MonotonicClock.hasPassed(drainDeadline)
                && !Thread.currentThread().isInterrupted()) {
            LockSupport.parkNanos(CHECK_NANOS);
        }
    }

    private Map<String, Object> perform(SubmitCall call) {
        queue.add(call);
        long lingerEnd = MonotonicClock.deadlineAfter(call.lane.isLoaded() ? linger.plus(linger) : linger);
        try {
            while (!call.hasLeft) {
                if (call.isSender) {
                    send(call);
                } else if (call.lingers && MonotonicClock.hasPassed(lingerEnd)) {
                    queue.stopLingering(call);
                } else if (mustGiveUp(call, 0)) {
                    boolean maybeDone = queue.leave(call);
                    if (call.result == null && call.failure == null) {
                        throw waitFailure(call, maybeDone);
                    }
                } else {
                    park(call, call.lingers ? lingerEnd - MonotonicClock.now() : Long.MAX_VALUE);
                }
            }
        } finally {
            if (!call.hasLeft) {
                queue.leave(call);
            }
        }
        if (call.failure != null) {
            throw ErrorMapper.copy(call.failure);
        }
        return call.result;
    }

    private void send(SubmitCall sender) {
        ApiClient.Request request = ApiClient.postRequest(null, null, null, sender.deadline);
        request.maybeDone = sender.maybeDone;
        request.beforeAttempt = () -> awaitWindow(sender, request);
        request.afterFailure = failure -> queue.failAttempt(sender, failure, request.maybeDone);
        try {
            requireTime(sender, request);
            queue.settle(sender, api.sendForJson(request), null);
            if (isClosed) {
                drainDeadline = MonotonicClock.deadlineAfter(DRAIN_IDLE_MAX);
            }
        } catch (RaftsmanException failure) {
            boolean isOutage = failure instanceof UnavailableException;
            if (isOutage && Thread.currentThread().isInterrupted()) {
                // Another member takes over.
                throw failure;
            }
            boolean isSharedRejection = request.isShared && !isOutage && failure.status() / 100 == 4;
            if (isSharedRejection && !request.maybeDone && failure.status() != 401) {
                queue.split(sender);
                return;
            }
            // The rejected job may be another caller's, and an earlier attempt may have been accepted.
            RaftsmanException outcome = isSharedRejection && request.maybeDone ? unavailable(failure, true) : failure;
            queue.settle(sender, null, outcome);
            throw outcome;
        }
    }

    private void awaitWindow(SubmitCall sender, ApiClient.Request request) {
        while (!queue.beginAttempt(sender, request)) {
            park(sender, Long.MAX_VALUE);
            requireTime(sender, request);
        }
    }

    private void requireTime(SubmitCall sender, ApiClient.Request request) {
        long neededMs = requestTimeout.compareTo(Duration.ofSeconds(1)) > 0
                ? Backoff.ATTEMPT_MIN_MS
                : Math.min(Backoff.ATTEMPT_MIN_MS, requestTimeout.toMillis() / 2);
        if (mustGiveUp(sender, TimeUnit.MILLISECONDS.toNanos(neededMs))) {
            throw waitFailure(sender, request.maybeDone);
        }
    }

    private boolean mustGiveUp(SubmitCall call, long neededNanos) {
        return nanosLeft(call) <= neededNanos
                || (Thread.currentThread().isInterrupted() && call.lane.lastFailure != null);
    }

    /** A request timeout of zero allows one attempt, however long that takes. */
    private long nanosLeft(SubmitCall call) {
        return requestTimeout.compareTo(Duration.ZERO) > 0 ? call.deadline - MonotonicClock.now() : Long.MAX_VALUE;
    }

    private void park(SubmitCall call, long nanosMax) {
        boolean wasInterrupted = Thread.interrupted();
        LockSupport.parkNanos(this, Math.min(nanosLeft(call), wasInterrupted ? CHECK_NANOS : nanosMax));
        if (wasInterrupted) {
            Thread.currentThread().interrupt();
        }
    }

    private UnavailableException waitFailure(SubmitCall call, boolean maybeDone) {
        RaftsmanException cause = call.lane.lastFailure;
        String text = "the submit waited " + Json.duration(requestTimeout)
                + " for other submits; send fewer at a time, or raise requestTimeout (DEADLINE_EXCEEDED)";
        return cause != null
                ? unavailable(cause, maybeDone)
                : new UnavailableException("DEADLINE_EXCEEDED", text, true, maybeDone, null);
    }

    private static UnavailableException unavailable(RaftsmanException cause, boolean maybeDone) {
        return new UnavailableException(cause.reason(), cause.getMessage(), cause.isRetryable(), maybeDone, cause);
    }
}
