package io.github.raftsman;

import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.function.IntSupplier;

/**
 * The executions that a TaskTracker holds: running ones, and finished ones that the cluster has not acknowledged. The
 * TaskTracker's threads wait on this object for changes.
 */
final class ExecutionTable {
    /** How long log lines and progress are collected. The lines of a job that ends sooner travel with its result. */
    private static final Duration REPORT_DELAY = Duration.ofMillis(200);
    /** Twice the maximum number of executions that the cluster assigns to one TaskTracker at a time. */
    private static final int RECENTLY_ACKNOWLEDGED_MAX = 8_192;

    final RunAttempts attempts = new RunAttempts();

    private final ResultStore store;
    private final IntSupplier slots;
    private final Samples samples;
    private final Map<String, Execution> running = new LinkedHashMap<>();
    private final Map<String, Completion> completions = new LinkedHashMap<>();
    /**
     * Recently acknowledged executions. A delayed poll response can list them again, and they must not run twice.
     */
    private final Set<String> recentlyAcknowledged = Collections.newSetFromMap(new LinkedHashMap<String, Boolean>() {
        private static final long serialVersionUID = 1L;

        @Override
        protected boolean removeEldestEntry(Map.Entry<String, Boolean> eldest) {
            return size() > RECENTLY_ACKNOWLEDGED_MAX;
        }
    });

    /** Ended executions that the cluster has delivered again. It reclaims them only after a poll has listed them. */
    private final Set<String> redelivered = new HashSet<>();

    /** The completions that the reporter has not taken yet. */
    private List<Completion> finished = new ArrayList<>();

    private boolean hasUpdate;
    private long updateDueAt;
    private boolean isClosed;

    /** Loads the results of earlier processes from {@code store}, which is null if results are held only in memory. */
    ExecutionTable(ResultStore store, IntSupplier slots) {
        this.store = store;
        this.slots = slots;
        this.samples = new Samples(this::gauges, System::currentTimeMillis);
        if (store != null) {
            for (Completion restored : store.load()) {
                completions.put(restored.token, restored);
            }
        }
    }

    /** Adds a running execution. Returns false if it is a duplicate. */
    synchronized boolean add(Execution execution) {
        String token = execution.token;
        if (recentlyAcknowledged.contains(token)) {
            redelivered.add(token);
        }
        if (running.containsKey(token) || completions.containsKey(token) || recentlyAcknowledged.contains(token)) {
            return false;
        }
        try {
            running.put(token, execution);
        } catch (OutOfMemoryError e) {
            // A map grows after it has added the entry, and no thread would run this one.
            running.remove(token);
            throw e;
        }
        notifyAll();
        return true;
    }

    /** Records a finished execution. Its result is stored on disk before its slot is freed. */
    void complete(Completion completion) {
        if (store != null && !completion.isReturned) {
            store.add(completion);
        }
        synchronized (this) {
            // Ignore the completion if the execution was already abandoned or returned.
            Execution execution = running.get(completion.token);
            if (execution != null) {
                if (!completion.isReturned) {
                    String action = Json.text(completion.json, "action", "");
                    samples.count(action, Duration.between(execution.startTime(), Instant.now()));
                }
                completions.put(completion.token, completion);
                finished.add(completion);
                // This comes last, so that the call can be repeated after an OutOfMemoryError.
                running.remove(completion.token);
                notifyAll();
            }
        }
    }

    /** Returns the samples that a poll carries. The last poll also has the unfinished minute. */
    synchronized List<Map<String, Object>> samplesForPoll(boolean isLast) {
        return samples.forPoll(isLast);
    }

    synchronized void acknowledgeSamples(Map<String, Object> pollResponse) {
        samples.applyResponse(pollResponse);
    }

    private Map<String, Object> gauges() {
        Map<String, Object> gauges = new LinkedHashMap<>();
        gauges.put("running", running.size());
        gauges.put("slots", slots.getAsInt());
        gauges.put("fail_store_bytes", store == null ? 0 : store.size());
        return gauges;
    }

    /** Substitutes a completion for one whose result the cluster rejected. */
    synchronized void replace(Completion completion) {
        finished.add(completion);
        completions.put(completion.token, completion);
    }

    /** Removes completions that the cluster has acknowledged. */
    void acknowledge(Collection<Completion> reported) {
        synchronized (this) {
            for (Completion completion : reported) {
                recentlyAcknowledged.add(completion.token);
                completions.remove(completion.token);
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
        tokens.addAll(redelivered);
        redelivered.clear();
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

    /** Makes {@link #takeFinished} return every completion that the cluster has not acknowledged. */
    synchronized void requeueUnacknowledged() {
        finished = new ArrayList<>(completions.values());
    }

    /** Returns the completions that were added since the last call. */
    synchronized List<Completion> takeFinished() {
        List<Completion> taken = finished;
        finished = new ArrayList<>();
        return taken;
    }

    synchronized boolean hasCompletionOlderThan(Duration age) {
        return completions.values().stream().anyMatch(completion -> completion.isOlderThan(age));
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

    synchronized void awaitEmptyOrClosed() throws InterruptedException {
        while (!isClosed && !isEmpty()) {
            wait();
        }
    }

    /** Waits until the cluster has acknowledged every finished execution, or the deadline passes. */
    synchronized void awaitAcknowledged(long deadline) throws InterruptedException {
        while (!isClosed && !completions.isEmpty() && !MonotonicClock.hasPassed(deadline)) {
            wait(MonotonicClock.remaining(deadline).toMillis() + 1);
        }
    }

    /** Signals that a running execution has new log lines or progress. */
    void signalUpdate() {
        synchronized (this) {
            if (!hasUpdate) {
                hasUpdate = true;
                updateDueAt = MonotonicClock.deadlineAfter(REPORT_DELAY);
                notifyAll();
            }
        }
    }

    /** Waits until there is something to report or the deadline passes. Returns false once the table is closed. */
    synchronized boolean awaitUpdate(long deadline) throws InterruptedException {
        while (!isClosed && finished.isEmpty()) {
            long now = MonotonicClock.now();
            long nanos = Math.min(deadline - now, hasUpdate ? updateDueAt - now : Long.MAX_VALUE);
            if (nanos <= 0) {
                break;
            }
            TimeUnit.NANOSECONDS.timedWait(this, nanos);
        }
        return !isClosed;
    }

    /** Waits until {@code count} more executions have finished, all slots hold results, or the deadline passes. */
    synchronized void awaitMoreFinished(int count, long deadline) throws InterruptedException {
        int wanted = Math.min(finished.size() + count, slots.getAsInt());
        while (!isClosed && finished.size() < wanted && !MonotonicClock.hasPassed(deadline)) {
            TimeUnit.NANOSECONDS.timedWait(this, deadline - MonotonicClock.now());
        }
    }

    /** Returns whether the log lines and progress of running jobs are due. The caller must then report them. */
    synchronized boolean takeUpdate() {
        boolean isDue = hasUpdate && MonotonicClock.hasPassed(updateDueAt);
        if (isDue) {
            hasUpdate = false;
        }
        return isDue;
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
