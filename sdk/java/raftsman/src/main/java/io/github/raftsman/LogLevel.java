package io.github.raftsman;

/** The severity of a job log line. */
public enum LogLevel {
    /** Detail for debugging the job. */
    DEBUG,
    /** Normal progress. */
    INFO,
    /** An unexpected condition that was handled. */
    WARN,
    /** A failure. */
    ERROR
}
