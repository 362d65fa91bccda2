package io.github.raftsman;

/**
 * Writes lines to the job log, which {@code raftsman job logs} and the console display.
 *
 * <p>Each execution has its own logger. A line holds at most 8 KiB. Up to 64 KiB are retained per execution; beyond
 * that, only the first and last lines are retained.
 */
public interface BizLogger {
    /**
     * Writes a message. A message with line breaks becomes several lines.
     *
     * @param level the severity; messages below the TaskTracker's {@code bizLogLevel} are discarded
     * @param text the message
     */
    void log(LogLevel level, String text);

    /**
     * Writes a message at {@link LogLevel#DEBUG}.
     *
     * @param text the message
     */
    default void debug(String text) {
        log(LogLevel.DEBUG, text);
    }

    /**
     * Writes a message at {@link LogLevel#INFO}.
     *
     * @param text the message
     */
    default void info(String text) {
        log(LogLevel.INFO, text);
    }

    /**
     * Writes a message at {@link LogLevel#WARN}.
     *
     * @param text the message
     */
    default void warn(String text) {
        log(LogLevel.WARN, text);
    }

    /**
     * Writes a message at {@link LogLevel#ERROR}.
     *
     * @param text the message
     */
    default void error(String text) {
        log(LogLevel.ERROR, text);
    }
}
