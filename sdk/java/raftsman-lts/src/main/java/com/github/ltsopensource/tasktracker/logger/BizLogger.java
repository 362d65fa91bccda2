package com.github.ltsopensource.tasktracker.logger;

/** Writes lines to the job log. */
public interface BizLogger {
    void debug(String msg);

    void info(String msg);

    void error(String msg);
}
