package io.github.raftsman;

import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;

/** Sends job log lines and progress for the {@link Reporter}. After a failed request, they remain for the next call. */
final class LogSender {
    private static final Log LOG = Log.of(TaskTracker.class);
    /** The size limit of one request, well below the 4 MiB that the cluster accepts. */
    private static final int CHARS_MAX = 2 << 20;
    /** The cluster accepts 65,536 lines in one request. */
    private static final int LINES_MAX = 32_768;

    private final Consumer<Map<String, Object>> report;
    private final Map<String, Map<String, Object>> progressByExecution = new LinkedHashMap<>();
    /** Halves when a proxy rejects a request as too large, and grows slowly afterwards. */
    private int linesMax = LINES_MAX;

    LogSender(Consumer<Map<String, Object>> report) {
        this.report = report;
    }

    /** Sends all remaining lines of finished executions, unless their results carry them. */
    void sendFinished(List<Completion> completions) {
        Map<String, LogBuffer> buffers = new LinkedHashMap<>();
        for (Completion completion : completions) {
            if (!completion.hasAttachedLines()) {
                buffers.put(completion.token, completion.lines);
            }
        }
        while (hasLines(buffers)) {
            sendBatch(buffers, Collections.emptyList());
        }
    }

    /** Tries once to mark the pending lines of a finished execution as lost. */
    void markLost(Completion completion) {
        LogBuffer marker = completion.lines.lossMarker();
        try {
            sendBatch(Collections.singletonMap(completion.token, marker), Collections.emptyList());
        } catch (RaftsmanException ignored) {
            // The result must not wait for the marker either.
        }
    }

    /** Sends one batch, because a running job can log without end. Returns whether lines remain. */
    boolean sendRunning(List<Execution> running) {
        Map<String, LogBuffer> buffers = new LinkedHashMap<>();
        for (Execution execution : running) {
            buffers.put(execution.token, execution.lines);
            Map<String, Object> progress = execution.takeProgress();
            if (!progress.isEmpty()) {
                progressByExecution.put(execution.token, progress);
            }
        }
        progressByExecution.keySet().retainAll(buffers.keySet());
        if (hasLines(buffers) || !progressByExecution.isEmpty()) {
            sendBatch(buffers, progressByExecution.values());
            progressByExecution.clear();
        }
        return hasLines(buffers);
    }

    private static boolean hasLines(Map<String, LogBuffer> buffers) {
        return buffers.values().stream().anyMatch(LogBuffer::hasPending);
    }

    private void sendBatch(Map<String, LogBuffer> buffers, Collection<Map<String, Object>> progress) {
        List<Map<String, Object>> logs = new ArrayList<>();
        Map<LogBuffer, Integer> sentCounts = new LinkedHashMap<>();
        int chars = 0;
        int count = 0;
        for (Map.Entry<String, LogBuffer> entry : buffers.entrySet()) {
            if (chars < CHARS_MAX && count < linesMax && entry.getValue().hasPending()) {
                List<Map<String, Object>> pending = entry.getValue().nextBatch();
                List<Map<String, Object>> batch = pending.subList(0, Math.min(pending.size(), linesMax - count));
                Map<String, Object> lines = new LinkedHashMap<>();
                lines.put("execution", entry.getKey());
                lines.put("lines", batch);
                logs.add(lines);
                sentCounts.put(entry.getValue(), batch.size());
                count += batch.size();
                for (Map<String, Object> line : batch) {
                    chars += line.get("text").toString().length();
                }
            }
        }
        Map<String, Object> body = new LinkedHashMap<>();
        body.put("logs", logs);
        body.put("progress", progress);
        try {
            report.accept(body);
            linesMax = Math.min(LINES_MAX, linesMax + 1);
        } catch (InvalidRequestException e) {
            if (e.isForeign()) {
                linesMax = Math.max(1, count / 2);
                throw e;
            }
            LOG.error("the cluster rejected job log lines; they are lost", e);
        }
        sentCounts.forEach(LogBuffer::acknowledge);
    }
}
