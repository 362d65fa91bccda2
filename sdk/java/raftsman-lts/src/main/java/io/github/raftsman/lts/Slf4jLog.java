package io.github.raftsman.lts;

import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** The logger implementation for applications that have SLF4J. */
final class Slf4jLog extends ProgramLog {
    private final Logger log;

    Slf4jLog(String name) {
        log = LoggerFactory.getLogger(name);
    }

    @Override
    boolean isEnabled(Severity severity) {
        switch (severity) {
            case TRACE:
                return log.isTraceEnabled();
            case DEBUG:
                return log.isDebugEnabled();
            case INFO:
                return log.isInfoEnabled();
            case WARN:
                return log.isWarnEnabled();
            default:
                return log.isErrorEnabled();
        }
    }

    @Override
    void write(Severity severity, String text, Throwable error) {
        switch (severity) {
            case TRACE:
                log.trace(text, error);
                break;
            case DEBUG:
                log.debug(text, error);
                break;
            case INFO:
                log.info(text, error);
                break;
            case WARN:
                log.warn(text, error);
                break;
            default:
                log.error(text, error);
        }
    }
}
