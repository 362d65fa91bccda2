package io.github.raftsman.lts;

import com.github.ltsopensource.core.commons.utils.StringUtils;
import com.github.ltsopensource.core.logger.Logger;
import java.util.logging.Level;

/** Implements LTS's logger on top of the application's logging framework. */
public abstract class ProgramLog implements Logger {
    /** The log levels, from least to most severe. */
    enum Severity {
        TRACE(Level.FINER),
        DEBUG(Level.FINE),
        INFO(Level.INFO),
        WARN(Level.WARNING),
        ERROR(Level.SEVERE);

        final Level javaLevel;

        Severity(Level javaLevel) {
            this.javaLevel = javaLevel;
        }
    }

    /** Returns the logger with the given name. */
    public static Logger named(String name) {
        try {
            return new Slf4jLog(name);
        } catch (NoClassDefFoundError e) {
            return new JavaLog(name);
        }
    }

    abstract boolean isEnabled(Severity severity);

    abstract void write(Severity severity, String text, Throwable error);

    private void write(Severity severity, String format, Object[] arguments) {
        if (isEnabled(severity)) {
            Object last = arguments.length == 0 ? null : arguments[arguments.length - 1];
            write(severity, StringUtils.format(format, arguments), last instanceof Throwable ? (Throwable) last : null);
        }
    }

    private static final class JavaLog extends ProgramLog {
        private final java.util.logging.Logger log;

        JavaLog(String name) {
            log = java.util.logging.Logger.getLogger(name);
        }

        @Override
        boolean isEnabled(Severity severity) {
            return log.isLoggable(severity.javaLevel);
        }

        @Override
        void write(Severity severity, String text, Throwable error) {
            log.logp(severity.javaLevel, log.getName(), null, text, error);
        }
    }

    @Override
    public void trace(String msg) {
        write(Severity.TRACE, msg, (Throwable) null);
    }

    @Override
    public void trace(Throwable e) {
        write(Severity.TRACE, String.valueOf(e.getMessage()), e);
    }

    @Override
    public void trace(String msg, Throwable e) {
        write(Severity.TRACE, msg, e);
    }

    @Override
    public void trace(String format, Object... arguments) {
        write(Severity.TRACE, format, arguments);
    }

    @Override
    public boolean isTraceEnabled() {
        return isEnabled(Severity.TRACE);
    }

    @Override
    public void debug(String msg) {
        write(Severity.DEBUG, msg, (Throwable) null);
    }

    @Override
    public void debug(Throwable e) {
        write(Severity.DEBUG, String.valueOf(e.getMessage()), e);
    }

    @Override
    public void debug(String msg, Throwable e) {
        write(Severity.DEBUG, msg, e);
    }

    @Override
    public void debug(String format, Object... arguments) {
        write(Severity.DEBUG, format, arguments);
    }

    @Override
    public boolean isDebugEnabled() {
        return isEnabled(Severity.DEBUG);
    }

    @Override
    public void info(String msg) {
        write(Severity.INFO, msg, (Throwable) null);
    }

    @Override
    public void info(Throwable e) {
        write(Severity.INFO, String.valueOf(e.getMessage()), e);
    }

    @Override
    public void info(String msg, Throwable e) {
        write(Severity.INFO, msg, e);
    }

    @Override
    public void info(String format, Object... arguments) {
        write(Severity.INFO, format, arguments);
    }

    @Override
    public boolean isInfoEnabled() {
        return isEnabled(Severity.INFO);
    }

    @Override
    public void warn(String msg) {
        write(Severity.WARN, msg, (Throwable) null);
    }

    @Override
    public void warn(Throwable e) {
        write(Severity.WARN, String.valueOf(e.getMessage()), e);
    }

    @Override
    public void warn(String msg, Throwable e) {
        write(Severity.WARN, msg, e);
    }

    @Override
    public void warn(String format, Object... arguments) {
        write(Severity.WARN, format, arguments);
    }

    @Override
    public boolean isWarnEnabled() {
        return isEnabled(Severity.WARN);
    }

    @Override
    public void error(String msg) {
        write(Severity.ERROR, msg, (Throwable) null);
    }

    @Override
    public void error(Throwable e) {
        write(Severity.ERROR, String.valueOf(e.getMessage()), e);
    }

    @Override
    public void error(String msg, Throwable e) {
        write(Severity.ERROR, msg, e);
    }

    @Override
    public void error(String format, Object... arguments) {
        write(Severity.ERROR, format, arguments);
    }

    @Override
    public boolean isErrorEnabled() {
        return isEnabled(Severity.ERROR);
    }
}
