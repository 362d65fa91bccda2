package io.github.raftsman;

import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;

/**
 * The executions that a TaskTracker holds: running ones, and finished ones that the cluster has not acknowledged. The
 * TaskTracker's threads wait on this object for changes.
 */
final class ExecutionTable {
    /** The interval at which log lines and progress of running jobs are reported. */
    private static final long REPORT_INTERVAL_NANOS = TimeUnit.MILLISECONDS.toNanos(200);
    /** Twice the maximum number of executions that the cluster assigns to one TaskTracker at a time. */
    private static final int RECENTLY_ACKNOWLEDGED_MAX = 8_192;

    private final ResultStore store;
    private final Map<String, Execution> running = new LinkedHashMap<>();
    private final Map<String, Completion> completions = new LinkedHashMap<>();
    /** Recently acknowledged executions. A delayed poll response can list them again, and they must not run twice. */
    private final Map<String, Boolean> recentlyAcknowledged = new LinkedHashMap<String, Boolean>() {
        private static final long serialVersionUID = 1L;

        @Override
        protected boolean removeEldestEntry(Map.Entry<String, Boolean> eldest) {
            return size() > RECENTLY_ACKNOWLEDGED_MAX;
        }
    };

    private boolean hasUpdate;
    private long reportedAt = MonotonicClock.now() - REPORT_INTERVAL_NANOS;
    private boolean isClosed;

    /** Loads the results of earlier processes from {@code store}, which is null if results are held only in memory. */
    ExecutionTable(ResultStore store) {
        this.store = store;
        if (store != null) {
            for (Completion restored : store.load()) {
                completions.put(restored.token, restored);
            }
        }
    }

    /** Adds a running execution. Returns false if it is a duplicate. */
    synchronized boolean add(Execution execution) {
        String token = execution.token;
        if (running.containsKey(token) || completions.containsKey(token) || recentlyAcknowledged.containsKey(token)) {
            return false;
        }
        running.put(token, execution);
        notifyAll();
        return true;
    }

    /** Removes an execution that could not be started. */
    synchronized void remove(Execution execution) {
        running.remove(execution.token);
    }

    /** Records a finished execution. Its result is stored on disk before its slot is freed. */
    void complete(Completion completion) {
        if (store != null && !completion.isReturned) {
            store.add(completion);
        }
        synchronized (this) {
            // Ignore the completion if the execution was already abandoned or returned.
            if (running.remove(completion.token) != null) {
                completions.put(completion.token, completion);
                notifyAll();
            }
        }
    }

    /** Substitutes a completion for one whose result the cluster rejected. */
    synchronized void replace(Completion completion) {
        completions.put(completion.token, completion);
    }

    /** Removes completions that the cluster has acknowledged. */
    void acknowledge(Collection<Completion> reported) {
        synchronized (this) {
            for (Completion completion : reported) {
                completions.remove(completion.token);
                recentlyAcknowledged.put(completion.token, true);
            }
            notifyAll();
        }
        if (store != null) {
            for (Completion completion : reported) {
                store.remove(completion);
            }
        }
    }

    synchronized List<Execution> running() {
        return new ArrayList<>(running.values());
    }

    synchronized int runningCount() {
        return running.size();
    }

    /**
     * Returns the executions to list as running in a poll. Interrupted ones are included until they have been returned.
     */
    synchronized List<String> runningTokens() {
        List<String> tokens = new ArrayList<>(running.keySet());
        for (Completion completion : completions.values()) {
            if (completion.isReturned) {
                tokens.add(completion.token);
            }
        }
        return tokens;
    }

    synchronized List<String> unacknowledgedTokens() {
        List<String> tokens = new ArrayList<>();
        for (Completion completion : completions.values()) {
            if (!completion.isReturned) {
                tokens.add(completion.token);
            }
        }
        return tokens;
    }

    synchronized List<Completion> completions() {
        return new ArrayList<>(completions.values());
    }

    synchronized boolean isEmpty() {
        return running.isEmpty() && completions.isEmpty();
    }

    /** Waits until every execution is finished and acknowledged. Returns false if the deadline passes first. */
    synchronized boolean awaitEmpty(long deadline) throws InterruptedException {
        while (!isEmpty() && !MonotonicClock.hasPassed(deadline)) {
            wait(MonotonicClock.remaining(deadline).toMillis() + 1);
        }
        return isEmpty();
    }

    /** Signals that a running execution has new log lines or progress. */
    void signalUpdate() {
        synchronized (this) {
            if (!hasUpdate) {
                hasUpdate = true;
                notifyAll();
            }
        }
    }

    /** Waits until there is something to report. Returns false once the table is closed. */
    synchronized boolean awaitUpdate() throws InterruptedException {
        while (!isClosed && completions.isEmpty()) {
            long wait = hasUpdate
                    ? TimeUnit.NANOSECONDS.toMillis(reportedAt + REPORT_INTERVAL_NANOS - MonotonicClock.now())
                    : Long.MAX_VALUE;
            if (wait <= 0) {
                break;
            }
            wait(wait);
        }
        reportedAt = MonotonicClock.now();
        hasUpdate = false;
        return !isClosed;
    }

    /** Waits until an execution is running. Returns false once the table is closed. */
    synchronized boolean awaitRunning() throws InterruptedException {
        while (!isClosed && running.isEmpty()) {
            wait();
        }
        return !isClosed;
    }

    synchronized void close() {
        isClosed = true;
        notifyAll();
    }
}
