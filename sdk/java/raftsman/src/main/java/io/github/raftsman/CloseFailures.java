package io.github.raftsman;

/** What closes the failures of a cron or repeat job. */
public enum CloseFailures {
    /** A retry, a backfill or a dismissal closes them. */
    MANUALLY,
    /** The success of a later scheduled run also closes them, unless their outcome is unknown. */
    ON_SUCCESS
}
