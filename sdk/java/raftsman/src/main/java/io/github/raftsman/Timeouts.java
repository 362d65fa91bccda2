package io.github.raftsman;

import java.net.SocketTimeoutException;
import java.time.Duration;
import java.time.temporal.ChronoUnit;

/** The time limits of a request's attempts. They count the time without progress, and never exceed the deadline. */
final class Timeouts {
    /** Socket buffers hide the progress of a large request, and it may share the link with a full window. */
    private static final long UPLOAD_MS = 7_000;
    /** The time for an upload doubles after each timeout, at most this many times. */
    private static final int DOUBLINGS_MAX = 4;
    /** The size of a request adds the time that it takes at this rate. */
    private static final int UPLOAD_BYTES_PER_SECOND = 128 << 10;
    /** This limit leaves time for a failover within the default deadline. */
    private static final int TRANSFER_SECONDS_MAX = 10;

    private final long deadline;
    private int doublings;

    /** A deadline that has passed already limits nothing, because it stands for a single attempt. */
    Timeouts(long deadline) {
        this.deadline = MonotonicClock.hasPassed(deadline)
                ? MonotonicClock.deadlineAfter(ChronoUnit.FOREVER.getDuration())
                : deadline;
    }

    static Timeouts withoutDeadline() {
        return new Timeouts(MonotonicClock.now());
    }

    void recordTimeout() {
        doublings = Math.min(doublings + 1, DOUBLINGS_MAX);
    }

    /** Returns the additional time until the response to a request of this size starts. */
    long uploadMs(int bytes) {
        long transferMs = 1_000L * Math.min(bytes / UPLOAD_BYTES_PER_SECOND, TRANSFER_SECONDS_MAX);
        return bytes > SubmitWindow.SMALL_CHARS_MAX ? (UPLOAD_MS << doublings) + transferMs : 0;
    }

    /** Returns a socket timeout that ends after {@code ms} or at the deadline. */
    int limit(long ms) throws SocketTimeoutException {
        Duration remaining = MonotonicClock.remaining(deadline);
        if (remaining.isZero()) {
            throw new SocketTimeoutException("the request timed out");
        }
        return (int) Math.min(Integer.MAX_VALUE, Math.min(Math.max(ms, 1), remaining.toMillis() + 1));
    }
}
