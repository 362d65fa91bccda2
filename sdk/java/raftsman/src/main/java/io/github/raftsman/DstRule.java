package io.github.raftsman;

/**
 * How a cron schedule treats local times that a daylight saving time (DST) change skips (the gap) or repeats (the
 * overlap).
 */
public enum DstRule {
    /**
     * A fixed daily time runs once every day. A pattern that fires throughout the hour fires in both passes of the
     * overlap.
     */
    AUTO,
    /** Skips times in the gap and uses the second occurrence in the overlap, as LTS and Quartz do. */
    SKIP_SECOND,
    /** Skips times in the gap and uses the first occurrence in the overlap. */
    SKIP_FIRST,
    /** Shifts times in the gap by the gap's length and uses the first occurrence in the overlap. */
    SHIFT_FIRST,
    /** Shifts times in the gap by the gap's length and uses both occurrences in the overlap. */
    SHIFT_BOTH
}
