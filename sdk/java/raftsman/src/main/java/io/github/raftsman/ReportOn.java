package io.github.raftsman;

/** The runs of a job that send a report, which is a plain message with the end of their log. */
public enum ReportOn {
    /** No run. */
    NEVER,
    /** Each run that succeeds. */
    SUCCESS,
    /** Each run that has written to its log, whether or not it succeeds. A job with steps or shards has no log. */
    OUTPUT
}
