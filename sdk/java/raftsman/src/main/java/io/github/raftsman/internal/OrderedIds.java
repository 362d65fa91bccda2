package io.github.raftsman.internal;

import java.security.SecureRandom;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Generates task ids and idempotency keys in the UUIDv7 layout, because the cluster deletes expired keys much faster if
 * they are ordered by time. Shared by Raftsman's modules; not an API for applications.
 */
public final class OrderedIds {
    private static final int COUNTER_BITS = 12;
    private static final long COUNTER_MASK = (1 << COUNTER_BITS) - 1;
    private static final long VERSION = 0x7000;
    private static final long VARIANT = 1L << 63;
    private static final SecureRandom RANDOM = new SecureRandom();
    /** The milliseconds and the counter of the latest id. It grows even if the clock is set back. */
    private static final AtomicLong LATEST = new AtomicLong();

    private OrderedIds() {}

    /**
     * Returns a unique id that sorts after all earlier ones of this process. Its beginning is not random.
     *
     * @return a UUID of 36 characters
     */
    public static String next() {
        long now = System.currentTimeMillis() << COUNTER_BITS;
        long stamp = LATEST.updateAndGet(latest -> Math.max(latest + 1, now));
        long high = ((stamp >>> COUNTER_BITS) << 16) | VERSION | (stamp & COUNTER_MASK);
        return new UUID(high, VARIANT | (RANDOM.nextLong() >>> 2)).toString();
    }
}
