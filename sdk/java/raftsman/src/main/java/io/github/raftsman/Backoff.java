package io.github.raftsman;

import java.time.Duration;
import java.util.concurrent.ThreadLocalRandom;

/**
 * The delay between attempts of a request. There is none until every JobTracker has been tried; after that it grows
 * exponentially, with jitter.
 */
final class Backoff {
    private static final long BASE_MS = 5;
    private static final long MAX_MS = 250;
    /** An attempt with less time would probably time out, and turn a known outcome into an unknown one. */
    static final long ATTEMPT_MIN_MS = 50;

    private final int jobTrackerCount;
    private int failures;

    Backoff(int jobTrackerCount) {
        this.jobTrackerCount = jobTrackerCount;
    }

    /**
     * Sleeps before the next attempt.
     *
     * @param retryAfter the delay that the JobTracker requested, or null
     * @param deadline the time by which the next attempt must end
     * @return false if the deadline leaves no time for another attempt, or if the thread was interrupted
     */
    boolean await(Duration retryAfter, long deadline) {
        long ms = next(retryAfter).toMillis();
        if (MonotonicClock.remaining(deadline).toMillis() - ATTEMPT_MIN_MS < ms) {
            return false;
        }
        try {
            Thread.sleep(ms);
            return true;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return false;
        }
    }

    /** Counts a failure and returns the delay before the next attempt. */
    Duration next(Duration retryAfter) {
        failures++;
        if (retryAfter != null) {
            return retryAfter;
        }
        long round = failures / jobTrackerCount;
        long ceilingMs = round == 0 ? 0 : Math.min(MAX_MS, BASE_MS << Math.min(round, 10));
        return Duration.ofMillis(ceilingMs / 2 + ThreadLocalRandom.current().nextLong(ceilingMs / 2 + 1));
    }

    void reset() {
        failures = 0;
    }
}
