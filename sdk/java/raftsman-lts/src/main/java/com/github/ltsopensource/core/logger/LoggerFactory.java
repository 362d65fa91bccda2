package com.github.ltsopensource.core.logger;

import io.github.raftsman.lts.ProgramLog;

/** Creates {@link Logger}s. */
public class LoggerFactory {
    private LoggerFactory() {}

    public static Logger getLogger(Class<?> key) {
        return getLogger(key.getName());
    }

    public static Logger getLogger(String key) {
        return ProgramLog.named(key);
    }
}
