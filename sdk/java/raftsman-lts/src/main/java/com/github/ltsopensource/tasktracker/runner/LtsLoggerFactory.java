package com.github.ltsopensource.tasktracker.runner;

import com.github.ltsopensource.tasktracker.logger.BizLogger;

/** Provides the job logger of the execution on the current thread. */
public final class LtsLoggerFactory {
    private static final ThreadLocal<BizLogger> LOGGERS = new ThreadLocal<>();

    /**
     * Returns the current execution's logger.
     *
     * @return the logger, or null if the current thread is not executing a job
     */
    public static BizLogger getBizLogger() {
        return LOGGERS.get();
    }

    protected static void setLogger(BizLogger logger) {
        LOGGERS.set(logger);
    }

    protected static void remove() {
        LOGGERS.remove();
    }
}
