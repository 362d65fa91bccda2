package io.github.raftsman;

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;

/**
 * The checkpoint calls of one execution that have not returned, and the pauses with which other code waits for them. It
 * has no lock, so a stop never waits for a request.
 */
final class OpenCalls {
    static final String RACE_ADVICE =
            "a run has one wait at a time, so to race a signal against a timer, use receive with a timeout";

    private static final Duration TICK = Duration.ofMillis(10);
    /** How long the branch of an ended call may continue before a wait does. It can fail the job or win a race. */
    private static final Duration HEAD_START = Duration.ofMillis(50);
    /** The limits of the pause for one {@code once} and for open receives. They end a deadlock. */
    private static final Duration ONCE_PAUSE_MAX = Duration.ofMinutes(10);

    private static final Duration RECEIVE_PAUSE_MAX = Duration.ofSeconds(1);

    /** The thread of each {@code once} that is running, by name. */
    final Map<String, Thread> onces = new ConcurrentHashMap<>();

    private final BizLogger log;
    private final AtomicInteger timers = new AtomicInteger();
    private final AtomicInteger receives = new AtomicInteger();
    private final AtomicBoolean hasWarned = new AtomicBoolean();
    private volatile boolean hasTimerEnded;

    OpenCalls(BizLogger log) {
        this.log = log;
    }

    /** Runs a wait. A timer that is over is held back, so that a signal that arrived in the meantime comes first. */
    Checkpoint waiting(CheckpointKind kind, Supplier<Checkpoint> wait) {
        AtomicInteger count = kind == CheckpointKind.WAIT ? timers : receives;
        count.incrementAndGet();
        try {
            if (timers.get() + receives.get() > 1 && !hasWarned.getAndSet(true)) {
                log.warn("the run has concurrent waits; " + RACE_ADVICE + "; to race two signals, give them one name");
            }
            Checkpoint finished = wait.get();
            if (kind == CheckpointKind.WAIT) {
                if (receives.get() > 0) {
                    pauseWhile(() -> receives.get() > 0, RECEIVE_PAUSE_MAX);
                    pause(HEAD_START);
                }
                hasTimerEnded = true;
            }
            return finished;
        } finally {
            count.decrementAndGet();
        }
    }

    /** Returns whether a job that returns now has preferred a timer to a signal, which may have arrived first. */
    boolean hasReceiveLost() {
        return hasTimerEnded && receives.get() > 0;
    }

    /** Returns false if neither the {@code once} has ended nor the job was stopped in time. */
    boolean pauseForOnce(String name, BooleanSupplier isStopped) {
        boolean isOver = pauseWhile(() -> onces.containsKey(name) && !isStopped.getAsBoolean(), ONCE_PAUSE_MAX);
        pause(HEAD_START);
        return isOver;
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
