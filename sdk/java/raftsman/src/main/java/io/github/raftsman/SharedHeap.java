package io.github.raftsman;

import java.time.Duration;

/**
 * The heap that the jobs and TaskTrackers of a JVM share. An {@link OutOfMemoryError} reaches any thread that allocates,
 * so it identifies a guilty job only if no other job has run beside it. Its methods work in a full heap.
 */
final class SharedHeap {
    static final SharedHeap OF_PROCESS = new SharedHeap();

    /** Causes can form a cycle. */
    private static final int CAUSES_MAX = 100;

    private static final long PAUSE_MS = 100;
    /** Errors that are further apart belong to different shortages. */
    private static final long GAP_NANOS = Duration.ofSeconds(5).toNanos();
    /** A longer shortage is not the work of a job that is about to fail, so only a restart helps. */
    private static final long SHORTAGE_NANOS_MAX = Duration.ofMinutes(1).toNanos();

    private int running;
    /** The running execution that has had no neighbour since its start, or null. */
    private Execution alone;

    private long shortageStart = MonotonicClock.now();
    private long lastErrorAt = shortageStart - GAP_NANOS;

    /** Returns the OutOfMemoryError that is the failure or one of its causes, or null. */
    static OutOfMemoryError errorIn(Throwable failure) {
        Throwable next = failure;
        for (int depth = 0; next != null && depth < CAUSES_MAX; depth++) {
            if (next instanceof OutOfMemoryError) {
                return (OutOfMemoryError) next;
            }
            try {
                next = next.getCause();
            } catch (RuntimeException | Error broken) {
                return null;
            }
        }
        return null;
    }

    synchronized void enter(Execution execution) {
        alone = running == 0 ? execution : null;
        running++;
    }

    synchronized void leave() {
        alone = null;
        running--;
    }

    synchronized boolean hasRunAlone(Execution execution) {
        return execution.equals(alone);
    }

    /** Pauses before the SDK repeats work that ran out of memory, or throws the error if the shortage does not end. */
    void awaitMemory(OutOfMemoryError error) throws InterruptedException {
        synchronized (this) {
            long now = MonotonicClock.now();
            if (now - lastErrorAt >= GAP_NANOS) {
                shortageStart = now;
            }
            lastErrorAt = now;
            if (now - shortageStart > SHORTAGE_NANOS_MAX) {
                throw error;
            }
        }
        try {
            Thread.sleep(PAUSE_MS);
        } catch (OutOfMemoryError again) {
            // Even a sleep allocates in some JVMs.
            return;
        }
    }
}
