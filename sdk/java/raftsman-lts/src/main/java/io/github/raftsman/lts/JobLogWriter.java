package io.github.raftsman.lts;

import com.github.ltsopensource.core.constant.Level;
import com.github.ltsopensource.tasktracker.logger.BizLogger;

/** Writes the lines of one execution to the job log. */
public final class JobLogWriter implements BizLogger {
    private final io.github.raftsman.BizLogger log;
    private final boolean isEnabled;

    public JobLogWriter(io.github.raftsman.BizLogger log, Level level) {
        this.log = log;
        this.isEnabled = level != Level.NO;
    }

    @Override
    public void debug(String msg) {
        if (isEnabled) {
            log.debug(msg);
        }
    }

    @Override
    public void info(String msg) {
        if (isEnabled) {
            log.info(msg);
        }
    }

    @Override
    public void error(String msg) {
        if (isEnabled) {
            log.error(msg);
        }
    }
}
