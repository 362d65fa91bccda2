package com.github.ltsopensource.core.domain;

/** The type of a job's schedule. */
public enum JobType {
    /** Runs once, immediately. */
    REAL_TIME,
    /** Runs once, at the trigger time. */
    TRIGGER_TIME,
    /** Runs on a cron schedule. */
    CRON,
    /** Runs repeatedly at a fixed interval. */
    REPEAT
}
