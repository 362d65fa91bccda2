package com.github.ltsopensource.core.constant;

/** Whether runners execute in a unit test or against a cluster. */
public enum Environment {
    /**
     * Set by {@link com.github.ltsopensource.tasktracker.runner.JobRunnerTester}, which writes job log lines to the
     * application log.
     */
    UNIT_TEST,
    /** The same as ONLINE. */
    DEV,
    /** The default. */
    ONLINE
}
