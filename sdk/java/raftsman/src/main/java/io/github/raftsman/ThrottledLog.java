package io.github.raftsman;

import java.time.Duration;

/** Logs a recurring problem at most once per interval. */
final class ThrottledLog {
    private static final Duration INTERVAL = Duration.ofSeconds(30);

    private final Log log;
    private long nextAt = MonotonicClock.now();

    ThrottledLog(Log log) {
        this.log = log;
    }

    void warn(String text) {
        if (isDue()) {
            log.warn(text, null);
        }
    }

    void error(String text) {
        if (isDue()) {
            log.error(text, null);
        }
    }

    private synchronized boolean isDue() {
        boolean isDue = MonotonicClock.hasPassed(nextAt);
        if (isDue) {
            nextAt = MonotonicClock.deadlineAfter(INTERVAL);
        }
        return isDue;
    }
}
