package com.github.ltsopensource.core.logger;

/** Writes to the application log, through SLF4J if it is available and otherwise through {@code java.util.logging}. */
public interface Logger {
    void trace(String msg);

    void trace(Throwable e);

    void trace(String msg, Throwable e);

    void trace(String format, Object... arguments);

    void debug(String msg);

    void debug(Throwable e);

    void debug(String msg, Throwable e);

    void debug(String format, Object... arguments);

    void info(String msg);

    void info(Throwable e);

    void info(String msg, Throwable e);

    void info(String format, Object... arguments);

    void warn(String msg);

    void warn(Throwable e);

    void warn(String msg, Throwable e);

    void warn(String format, Object... arguments);

    void error(String msg);

    void error(Throwable e);

    void error(String msg, Throwable e);

    void error(String format, Object... arguments);

    boolean isTraceEnabled();

    boolean isDebugEnabled();

    boolean isInfoEnabled();

    boolean isWarnEnabled();

    boolean isErrorEnabled();
}
