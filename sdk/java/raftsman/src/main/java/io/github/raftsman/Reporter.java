package io.github.raftsman;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Sends log lines, progress and results to the cluster. Lines go first, because the cluster drops lines that arrive
 * after the result.
 */
final class Reporter implements Runnable {
    private static final Log LOG = Log.of(TaskTracker.class);
    private static final Duration READ_TIMEOUT = Duration.ofSeconds(5);
    private static final long RETRY_DELAY_MS = 1_000;
    private static final int RESULTS_MAX = 1_000;
    /** The size limit of one request, well below the 4 MiB that the cluster accepts. */
    private static final int CHARS_MAX = 2 << 20;

    private final ExecutionTable executions;
    private final ApiClient api;
    private final Map<String, Object> sessionFields;

    /** {@code sessionFields} holds the node group, identity and start number that every request includes. */
    Reporter(ExecutionTable executions, ApiClient api, Map<String, Object> sessionFields) {
        this.executions = executions;
        this.api = api;
        this.sessionFields = sessionFields;
    }

    @Override
    public void run() {
        try {
            while (executions.awaitUpdate()) {
                try {
                    report(executions.completions());
                } catch (UnavailableException | AccessException e) {
                    throw e;
                } catch (RuntimeException e) {
                    // For example, another process has the same identity. The poll loop decides whether this
                    // TaskTracker continues.
                    LOG.warn("cannot report results; retrying", e);
                    Thread.sleep(RETRY_DELAY_MS);
                }
            }
        } catch (InterruptedException e) {
            LOG.warn("result reporting stopped because its thread was interrupted", e);
        } catch (UnavailableException | AccessException e) {
            // The TaskTracker has stopped, or its poll loop is about to stop it.
            return;
        }
    }

    private void report(List<Completion> completions) {
        sendLogs(completions, executions.running());
        List<Completion> returned = new ArrayList<>();
        List<Completion> results = new ArrayList<>();
        int chars = 0;
        for (Completion completion : completions) {
            chars += Json.text(completion.json, "result_base64", "").length();
            if (completion.isReturned) {
                returned.add(completion);
            } else if (results.isEmpty() || (results.size() < RESULTS_MAX && chars < CHARS_MAX)) {
                results.add(completion);
            }
        }
        if (!returned.isEmpty()) {
            returnExecutions(returned);
        }
        if (!results.isEmpty()) {
            complete(results);
        }
    }

    private void returnExecutions(List<Completion> returned) {
        List<String> tokens = new ArrayList<>();
        for (Completion completion : returned) {
            tokens.add(completion.token);
        }
        Map<String, Object> body = new LinkedHashMap<>();
        body.put("executions", tokens);
        body.put("reason", "INTERRUPTED");
        send("return", body);
        executions.acknowledge(returned);
    }

    private void complete(List<Completion> results) {
        List<Map<String, Object>> resultsJson = new ArrayList<>();
        for (Completion completion : results) {
            resultsJson.add(completion.json);
        }
        try {
            Map<String, Object> response =
                    send("complete", Collections.<String, Object>singletonMap("results", resultsJson));
            for (Map<String, Object> entry : Json.objects(response, "answers")) {
                if (Json.text(entry, "outcome", "").equals("STALE")) {
                    LOG.info("the result of execution " + entry.get("execution")
                            + " is stale: another execution has taken over the run");
                }
            }
            executions.acknowledge(results);
        } catch (InvalidRequestException e) {
            handleRejection(results, e);
        }
    }

    /**
     * Handles a rejected batch by resending each result separately. A result that is rejected on its own is replaced by
     * a failure that contains the error.
     */
    private void handleRejection(List<Completion> results, RaftsmanException cause) {
        if (results.size() > 1) {
            for (Completion completion : results) {
                complete(Collections.singletonList(completion));
            }
            return;
        }
        Completion completion = results.get(0);
        LOG.error("the cluster rejected the result of execution " + completion.token, cause);
        if (completion.isReplacement) {
            executions.acknowledge(results);
        } else {
            executions.replace(completion.asRejected(cause.getMessage()));
        }
    }

    private void sendLogs(List<Completion> completions, List<Execution> running) {
        Map<String, LogBuffer> buffers = new LinkedHashMap<>();
        for (Completion completion : completions) {
            buffers.put(completion.token, completion.lines);
        }
        List<Map<String, Object>> progress = new ArrayList<>();
        for (Execution execution : running) {
            buffers.put(execution.token, execution.lines);
            Map<String, Object> update = execution.takeProgress();
            if (!update.isEmpty()) {
                progress.add(update);
            }
        }
        while (sendLogBatch(buffers, progress)) {
            // A running job can log without end, so its remaining lines wait for the next round.
            for (Execution execution : running) {
                buffers.remove(execution.token);
            }
            progress.clear();
        }
    }

    /** Sends the next batch of lines of each execution. Returns whether there were any lines. */
    private boolean sendLogBatch(Map<String, LogBuffer> buffers, List<Map<String, Object>> progress) {
        List<Map<String, Object>> logs = new ArrayList<>();
        Map<LogBuffer, Integer> sentCounts = new LinkedHashMap<>();
        int chars = 0;
        for (Map.Entry<String, LogBuffer> entry : buffers.entrySet()) {
            List<Map<String, Object>> batch =
                    chars < CHARS_MAX ? entry.getValue().nextBatch() : Collections.<Map<String, Object>>emptyList();
            if (!batch.isEmpty()) {
                Map<String, Object> lines = new LinkedHashMap<>();
                lines.put("execution", entry.getKey());
                lines.put("lines", batch);
                logs.add(lines);
                sentCounts.put(entry.getValue(), batch.size());
                for (Map<String, Object> line : batch) {
                    chars += line.get("text").toString().length();
                }
            }
        }
        if (logs.isEmpty() && progress.isEmpty()) {
            return false;
        }
        Map<String, Object> body = new LinkedHashMap<>();
        body.put("logs", logs);
        body.put("progress", progress);
        try {
            send("report", body);
        } catch (InvalidRequestException e) {
            LOG.error("the cluster rejected job log lines; they are lost", e);
        }
        for (Map.Entry<LogBuffer, Integer> entry : sentCounts.entrySet()) {
            entry.getKey().acknowledge(entry.getValue());
        }
        return !logs.isEmpty();
    }

    /** Sends a request and retries it until it gets a response or the TaskTracker stops. */
    private Map<String, Object> send(String endpoint, Map<String, Object> fields) {
        Map<String, Object> body = new LinkedHashMap<>(sessionFields);
        body.putAll(fields);
        String json = Json.write(body);
        return Json.read(api.send(new ApiClient.Request(
                "POST",
                "/v1/" + endpoint,
                null,
                () -> json,
                READ_TIMEOUT,
                MonotonicClock.deadlineAfter(Duration.ofDays(36_500)))));
    }
}
