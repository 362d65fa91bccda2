package io.github.raftsman;

import io.github.raftsman.internal.OrderedIds;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Combines concurrent submits into batches. A submit is sent at once unless similar ones are already in flight.
 *
 * <p>The thread that opens a batch makes one attempt to send it. After that, each caller is responsible for its own
 * job, with its own deadline and interrupt status:
 *
 * <ul>
 *   <li>A job that was certainly not applied is sent alone, so it gets the errors and retries of a lone submit.
 *   <li>If the outcome is unknown, the callers take turns to repeat the batch with the same key. Sending a job under
 *       another key could create it twice.
 * </ul>
 */
final class SubmitBatcher {
    /** Requests in flight per lane. Two threads never wait for each other, and batches still grow under load. */
    private static final int IN_FLIGHT_MAX = 2;
    /** A batch does not wait longer for a request in flight, so a slow network or an outage adds little delay. */
    private static final Duration WAIT_MAX = Duration.ofMillis(5);
    /** A larger job is sent alone, because batching saves little of its cost. */
    private static final int JOB_CHARS_MAX = 32 << 10;
    /** At three bytes per character, a full batch stays below the cluster's limit of 4 MiB. */
    private static final int BATCH_CHARS_MAX = 1 << 20;

    private static final int BATCH_JOBS_MAX = 1_000;

    private final ApiClient api;
    private final Duration requestTimeout;
    private final Duration waitMax;
    /** Guards the lanes and their open batches. Unlike a monitor, it does not pin a virtual thread. */
    private final ReentrantLock lock = new ReentrantLock();
    /** A lane exists only while it has a request in flight or an open batch. */
    private final Map<Object, Lane> lanes = new HashMap<>();

    SubmitBatcher(ApiClient api, Duration requestTimeout) {
        this(api, requestTimeout, WAIT_MAX);
    }

    SubmitBatcher(ApiClient api, Duration requestTimeout, Duration waitMax) {
        this.api = api;
        this.requestTimeout = requestTimeout;
        this.waitMax = waitMax;
    }

    /** Submits a job under a generated idempotency key, and returns its result. */
    Map<String, Object> submit(Map<String, Object> job) {
        long deadline = MonotonicClock.deadlineAfter(requestTimeout);
        String json = Json.write(job);
        if (json.length() > JOB_CHARS_MAX || !mayRetry(deadline)) {
            return sendAlone(json, deadline);
        }
        // The cluster rejects a whole request for a full or forbidden group, and for a field that it does not support.
        Object laneKey = Arrays.asList(job.get("node_group"), job.get("submit_node_group"), job.keySet());
        Lane lane;
        Batch batch;
        int index;
        lock.lock();
        try {
            lane = lanes.computeIfAbsent(laneKey, Lane::new);
            batch = lane.add(json);
            index = batch.jobs.size() - 1;
            if (index == 0) {
                lane.awaitTurn(batch);
            }
        } finally {
            lock.unlock();
        }
        if (index == 0) {
            try {
                if (batch.jobs.size() == 1) {
                    return sendAlone(json, deadline);
                }
                batch.attemptOnce(deadline);
            } finally {
                lane.endRequest();
                batch.attempted.complete(null);
            }
        }
        Map<String, Object> result = batch.awaitResult(index, deadline);
        return result == null || !Json.object(result, "refusal").isEmpty() ? sendAlone(json, deadline) : result;
    }

    private Map<String, Object> sendAlone(String json, long deadline) {
        return api.sendForJson(ApiClient.postRequest("/v1/jobs", OrderedIds.next(), json, deadline));
    }

    private static boolean mayRetry(long deadline) {
        return !MonotonicClock.hasPassed(deadline) && !Thread.currentThread().isInterrupted();
    }

    /** The submits that may share a batch. */
    private final class Lane {
        private final Object key;
        private final Condition changed = lock.newCondition();
        /** The batch that submits can still join, or null. */
        private Batch open;

        private int inFlight;
        /** The number of batches that are waiting or in flight. */
        private int batches;

        Lane(Object key) {
            this.key = key;
        }

        Batch add(String json) {
            if (open == null || open.jobs.size() == BATCH_JOBS_MAX || open.chars + json.length() > BATCH_CHARS_MAX) {
                open = new Batch();
                batches++;
                changed.signalAll();
            }
            open.jobs.add(json);
            open.chars += json.length();
            return open;
        }

        /** Waits until the batch may be sent or is full, and closes it. */
        void awaitTurn(Batch batch) {
            try {
                long nanos = waitMax.toNanos();
                while (open == batch && inFlight >= IN_FLIGHT_MAX && nanos > 0) {
                    nanos = changed.awaitNanos(nanos);
                }
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
            if (open == batch) {
                open = null;
            }
            inFlight++;
        }

        void endRequest() {
            lock.lock();
            try {
                inFlight--;
                changed.signalAll();
                if (--batches == 0) {
                    lanes.remove(key);
                }
            } finally {
                lock.unlock();
            }
        }
    }

    private final class Batch {
        private final List<String> jobs = new ArrayList<>();
        private final CompletableFuture<Void> attempted = new CompletableFuture<>();
        /** Held by the caller that is repeating the batch. */
        private final ReentrantLock turn = new ReentrantLock();

        private int chars;
        private String key;
        private String body;
        private boolean isNotApplied;
        private RaftsmanException firstFailure;
        private volatile List<Map<String, Object>> results;

        void attemptOnce(long deadline) {
            key = OrderedIds.next();
            body = "{\"jobs\":[" + String.join(",", jobs) + "]}";
            ApiClient.Request request = request(deadline);
            request.isRetried = false;
            try {
                send(request);
            } catch (RaftsmanException e) {
                firstFailure = e;
                isNotApplied = !request.maybeDone;
            }
        }

        /** Returns the result of one job, or null if the job should be sent alone. */
        Map<String, Object> awaitResult(int index, long deadline) {
            // An interrupt does not end the attempt of a lone submit either.
            attempted.join();
            if (isNotApplied) {
                if (firstFailure instanceof UnavailableException && !mayRetry(deadline)) {
                    throw unavailable(firstFailure, false);
                }
                return null;
            }
            if (results == null) {
                repeat(deadline);
            }
            if (results == null) {
                throw unavailable(firstFailure, true);
            }
            return results.get(index);
        }

        private void repeat(long deadline) {
            try {
                if (!turn.tryLock(MonotonicClock.remaining(deadline).toNanos(), TimeUnit.NANOSECONDS)) {
                    return;
                }
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
                return;
            }
            try {
                if (results == null && mayRetry(deadline)) {
                    ApiClient.Request request = request(deadline);
                    request.maybeDone = true;
                    send(request);
                }
            } catch (InvalidRequestException | AccessException e) {
                // The rejected job may be another caller's, and an earlier attempt may have been accepted.
                throw unavailable(e, true);
            } finally {
                turn.unlock();
            }
        }

        private ApiClient.Request request(long deadline) {
            ApiClient.Request request = ApiClient.postRequest("/v1/jobs/batch", key, body, deadline);
            request.isShared = true;
            return request;
        }

        private void send(ApiClient.Request request) {
            results = Json.objects(api.sendForJson(request.expecting("results", jobs.size())), "results");
        }
    }

    /** Gives each caller its own exception. The failure is null if the thread that sent the batch died of an error. */
    private static UnavailableException unavailable(RaftsmanException failure, boolean maybeDone) {
        return failure == null
                ? new UnavailableException("INTERNAL", "sending a batch of submits failed", true, maybeDone, null)
                : new UnavailableException(
                        failure.reason(), failure.getMessage(), failure.isRetryable(), maybeDone, failure);
    }
}
