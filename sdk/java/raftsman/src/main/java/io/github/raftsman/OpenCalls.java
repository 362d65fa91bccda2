package io.github.raftsman;

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;

/**
 * The checkpoint calls of one execution that have not returned, and the pauses with which other code waits for them. It
 * has no lock, so a stop never waits for a request.
 */
final class OpenCalls {
    static final Duration TICK = Duration.ofMillis(10);
    /** The limit of the pause for one {@code once}. It ends a deadlock. */
    private static final Duration ONCE_PAUSE_MAX = Duration.ofMinutes(10);

    /** The thread of each {@code once} that is running, by name. */
    final Map<String, Thread> onces = new ConcurrentHashMap<>();

    /** Returns false if neither the {@code once} has ended nor the job was stopped in time. */
    boolean pauseForOnce(String name, BooleanSupplier isStopped) {
        return pauseWhile(() -> onces.containsKey(name) && !isStopped.getAsBoolean(), ONCE_PAUSE_MAX);
    }

    static void pause(Duration duration) {
        pauseWhile(() -> true, duration);
    }

    /** Returns whether the condition became false in time. An interrupt is kept, but does not end the pause. */
    static boolean pauseWhile(BooleanSupplier condition, Duration limit) {
        long deadline = MonotonicClock.deadlineAfter(limit);
        boolean wasInterrupted = false;
        while (condition.getAsBoolean() && !MonotonicClock.hasPassed(deadline)) {
            wasInterrupted |= Thread.interrupted();
            LockSupport.parkNanos(TICK.toNanos());
        }
        if (wasInterrupted) {
            Thread.currentThread().interrupt();
        }
        return !MonotonicClock.hasPassed(deadline);
    }
}
