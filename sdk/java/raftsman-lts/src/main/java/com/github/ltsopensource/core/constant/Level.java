package com.github.ltsopensource.core.constant;

/** The severity of a job log line. */
public enum Level {
    /** Detail for debugging. */
    DEBUG,
    /** Normal progress. */
    INFO,
    /** An unexpected condition that was handled. */
    WARN,
    /** A failure. */
    ERROR,
    /** As a threshold, disables the job log lines. */
    NO
}
