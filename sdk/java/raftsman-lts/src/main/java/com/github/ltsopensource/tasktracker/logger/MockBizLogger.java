package com.github.ltsopensource.tasktracker.logger;

import com.github.ltsopensource.core.constant.Level;
import com.github.ltsopensource.core.logger.Logger;
import com.github.ltsopensource.core.logger.LoggerFactory;

/** A {@link BizLogger} for tests that writes to the application log. */
public class MockBizLogger implements BizLogger {
    private static final Logger LOGGER = LoggerFactory.getLogger(MockBizLogger.class);

    private final Level level;

    public MockBizLogger(Level level) {
        this.level = level == null ? Level.INFO : level;
    }

    @Override
    public void debug(String msg) {
        if (level.compareTo(Level.DEBUG) <= 0) {
            LOGGER.debug(msg);
        }
    }

    @Override
    public void info(String msg) {
        if (level.compareTo(Level.INFO) <= 0) {
            LOGGER.info(msg);
        }
    }

    @Override
    public void error(String msg) {
        if (level.compareTo(Level.ERROR) <= 0) {
            LOGGER.error(msg);
        }
    }
}
