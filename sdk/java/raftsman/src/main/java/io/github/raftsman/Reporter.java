package io.github.raftsman;

import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.Deque;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/**
 * Sends results to the cluster until it acknowledges them. A result changes only if the cluster rejects its content.
 *
 * <p>A batch that fails is split, and its halves wait in a queue while newer results go first. This finds a size that
 * a proxy accepts, and isolates a result that cannot be delivered. Only the poll loop decides whether an error ends
 * the TaskTracker.
 *
 * <p>Only the first attempt has an execution's last log lines in its result, so that they cannot hold it back.
 */
final class Reporter {
    private static final Log LOG = Log.of(TaskTracker.class);
    private static final Duration READ_TIMEOUT = Duration.ofSeconds(5);
    private static final Duration FOREVER = Duration.ofDays(36_500);
    private static final int RESULTS_MAX = 1_000;
    /** The size limit of one request, well below the 4 MiB that the cluster accepts. */
    private static final int CHARS_MAX = 2 << 20;
    /** How long a result waits for its log lines. The cluster drops lines that arrive after the result. */
    private static final Duration LINES_WAIT_MAX = Duration.ofSeconds(10);

    /**
     * After a batch of this size, the next one waits briefly for the jobs that took over its slots. The first of them
     * would otherwise form a tiny batch, and each request costs the cluster a log entry.
     */
    private static final int LOADED_RESULTS_MIN = 16;

    private static final Duration LINGER = Duration.ofMillis(5);

    private final ExecutionTable executions;
    private final ApiClient api;
    private final Map<String, Object> sessionFields;
    private final Poller poller;
    private final LogSender logs = new LogSender(fields -> send(request("report", fields)));
    private final ThrottledLog failureLog = new ThrottledLog(LOG);
    private final ThrottledLog droppedLinesLog = new ThrottledLog(LOG);
    private final Deque<List<Completion>> postponed = new ArrayDeque<>();

    private final Backoff backoff;
    private long retryAt = MonotonicClock.now();
    private volatile String lastFailure = "no response has arrived";

    /** {@code sessionFields} holds the node group, identity and start number that every request includes. */
    Reporter(ExecutionTable executions, ApiClient api, Map<String, Object> sessionFields, Poller poller) {
        this.poller = poller;
        this.executions = executions;
        this.api = api;
        this.sessionFields = sessionFields;
        this.backoff = new Backoff(api.pool().count());
    }

    String lastFailure() {
        return lastFailure;
    }

    /** Starts with all unacknowledged results, so it can be called again after an error. */
    void run() throws InterruptedException {
        postponed.clear();
        executions.requeueUnacknowledged();
        int previousResults = 0;
        while (executions.awaitUpdate(nextAttemptAt())) {
            if (previousResults >= LOADED_RESULTS_MIN) {
                executions.awaitMoreFinished(previousResults, MonotonicClock.deadlineAfter(LINGER));
            }
            List<Completion> finished = executions.takeFinished();
            previousResults = finished.size();
            deliverInBatches(finished);
            if (!postponed.isEmpty() && MonotonicClock.hasPassed(retryAt) && deliver(postponed.remove())) {
                backoff.reset();
            }
            if (executions.takeUpdate()) {
                reportRunning();
            }
        }
    }

    private long nextAttemptAt() {
        return postponed.isEmpty() ? MonotonicClock.deadlineAfter(FOREVER) : retryAt;
    }

    private void reportRunning() {
        try {
            if (logs.sendRunning(executions.running())) {
                executions.signalUpdate();
            }
        } catch (RaftsmanException e) {
            warn("job log lines and progress", e);
            executions.signalUpdate();
        }
    }

    private void deliverInBatches(List<Completion> completions) {
        List<Completion> batch = new ArrayList<>();
        int chars = 0;
        completions.sort(Comparator.comparing(Completion::returnReason).reversed());
        for (Completion completion : completions) {
            boolean isFull = batch.size() == RESULTS_MAX || chars >= CHARS_MAX;
            if (isFull || (!batch.isEmpty() && !batch.get(0).returnReason().equals(completion.returnReason()))) {
                deliver(batch);
                batch = new ArrayList<>();
                chars = 0;
            }
            completion.attachLines(poller.resultLinesBytesMax());
            batch.add(completion);
            chars += completion.chars();
        }
        if (!batch.isEmpty()) {
            deliver(batch);
        }
    }

    /** Makes one attempt, and returns whether it succeeded. */
    private boolean deliver(List<Completion> batch) {
        try {
            sendLines(batch);
            if (!batch.get(0).isReturned) {
                complete(batch);
            } else if (!batch.get(0).isDropped()) {
                returnExecutions(batch);
            }
            executions.acknowledge(batch);
            poller.onReported();
            return true;
        } catch (RaftsmanException e) {
            handleFailure(batch, e);
            return false;
        }
    }

    private void sendLines(List<Completion> batch) {
        try {
            logs.sendFinished(batch);
        } catch (RaftsmanException e) {
            if (batch.size() > 1 || !batch.get(0).isOlderThan(LINES_WAIT_MAX)) {
                throw e;
            }
            droppedLinesLog.warn("cannot deliver log lines; sending the result without them: " + e.getMessage());
            logs.markLost(batch.get(0));
        }
    }

    private void returnExecutions(List<Completion> returned) {
        Map<String, Object> body = new LinkedHashMap<>();
        body.put(
                "executions",
                returned.stream().map(completion -> completion.token).collect(Collectors.toList()));
        body.put("reason", returned.get(0).returnReason());
        send(request("return", body));
    }

    private void complete(List<Completion> batch) {
        List<Map<String, Object>> results = new ArrayList<>();
        batch.forEach(completion -> results.add(completion.resultFor(poller.originBytesMax())));
        Map<String, Object> body = new LinkedHashMap<>();
        body.put("results", results);
        body.put("accepts_jobs", poller.acceptsJobs());
        Map<String, Object> response = send(request("complete", body).expecting("answers", batch.size()));
        for (Map<String, Object> entry : Json.objects(response, "answers")) {
            String outcome = Json.text(entry, "outcome", "");
            executions.attempts.acknowledge(Json.text(entry, "execution", ""), outcome);
            if (outcome.equals("STALE")) {
                LOG.info("the result of execution " + entry.get("execution")
                        + " is stale: another execution has taken over the run");
            }
        }
        try {
            poller.startJobs(response);
        } catch (IllegalArgumentException e) {
            // A poll delivers the jobs again.
            LOG.error("cannot parse the jobs in the response to a result", e);
        }
    }

    private void handleFailure(List<Completion> batch, RaftsmanException failure) {
        boolean concernsContent = failure instanceof InvalidRequestException;
        boolean hadLines = batch.stream().anyMatch(Completion::hasAttachedLines);
        batch.forEach(Completion::detachLines);
        int half = batch.size() / 2;
        if (half > 0) {
            postponed.add(batch.subList(0, half));
            postponed.add(batch.subList(half, batch.size()));
            if (concernsContent) {
                return;
            }
        } else if (concernsContent && !hadLines && !failure.isForeign() && !batch.get(0).isReturned) {
            replaceRejected(batch.get(0), failure);
            return;
        } else {
            postponed.add(batch);
        }
        lastFailure = failure.getMessage();
        warn("results", failure);
        if (MonotonicClock.hasPassed(retryAt)) {
            retryAt = MonotonicClock.deadlineAfter(
                    backoff.next(failure.response == null ? null : failure.response.retryAfter));
        }
    }

    private void replaceRejected(Completion completion, RaftsmanException cause) {
        LOG.error("the cluster rejected the result of execution " + completion.token, cause);
        if (completion.isReplacement) {
            executions.acknowledge(Collections.singletonList(completion));
            poller.onReported();
        } else {
            executions.replace(completion.asRejected(cause.getMessage()));
        }
    }

    private void warn(String subject, RaftsmanException failure) {
        if (!api.pool().isClosed()) {
            failureLog.warn("cannot report " + subject + "; retrying: " + failure.getMessage());
        }
    }

    private ApiClient.Request request(String endpoint, Map<String, Object> fields) {
        Map<String, Object> body = new LinkedHashMap<>(sessionFields);
        body.putAll(fields);
        String json = Json.write(body);
        return new ApiClient.Request(
                "POST", "/v1/" + endpoint, null, () -> json, READ_TIMEOUT, MonotonicClock.deadlineAfter(FOREVER));
    }

    /** Makes one attempt. After an outage or a proxy's error, the next attempt goes to another address. */
    private Map<String, Object> send(ApiClient.Request request) {
        request.isRetried = false;
        request.retryRule = failure -> failure.isForeign() || PollRetries.isOutage(failure);
        return api.sendForJson(request);
    }
}
