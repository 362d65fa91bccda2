package io.github.raftsman;

import java.time.Duration;

/** Logs a recurring warning at most once per interval. */
final class ThrottledLog {
    private static final Duration INTERVAL = Duration.ofSeconds(30);

    private final Log log;
    private long nextAt = MonotonicClock.now();

    ThrottledLog(Log log) {
        this.log = log;
    }

    synchronized void warn(String text) {
        if (MonotonicClock.hasPassed(nextAt)) {
            nextAt = MonotonicClock.deadlineAfter(INTERVAL);
            log.warn(text, null);
        }
    }
}
