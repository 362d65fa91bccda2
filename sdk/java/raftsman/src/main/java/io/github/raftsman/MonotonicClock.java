package io.github.raftsman;

import java.time.Duration;

/** Deadlines on the monotonic clock, in nanoseconds. Values can overflow, so compare them only by their difference. */
final class MonotonicClock {
    /** The longest supported duration, 100 years. Differences within this range do not overflow. */
    private static final Duration DURATION_MAX = Duration.ofDays(36_500);

    private MonotonicClock() {}

    static long now() {
        return System.nanoTime();
    }

    /** Returns the time that is {@code duration} from now. Very long durations are capped at 100 years. */
    static long deadlineAfter(Duration duration) {
        return now()
                + (duration.compareTo(DURATION_MAX) > 0
                                ? DURATION_MAX
                                : duration.isNegative() ? Duration.ZERO : duration)
                        .toNanos();
    }

    static boolean hasPassed(long deadline) {
        return now() - deadline >= 0;
    }

    /** Returns the time left until a deadline, or zero if it has passed. */
    static Duration remaining(long deadline) {
        return Duration.ofNanos(Math.max(0, deadline - now()));
    }
}
