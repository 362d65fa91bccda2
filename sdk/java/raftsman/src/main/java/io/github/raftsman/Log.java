package io.github.raftsman;

import java.lang.reflect.Method;
import java.util.logging.Level;
import java.util.logging.Logger;

/** Writes the SDK's log messages to SLF4J if the application has it, and otherwise to {@code java.util.logging}. */
final class Log {
    private final Logger java;
    /** The SLF4J logger, or null if SLF4J is not on the class path. */
    private final Object slf4j;

    private Log(Class<?> source) {
        this.java = Logger.getLogger(source.getName());
        this.slf4j = slf4j(source);
    }

    static Log of(Class<?> source) {
        return new Log(source);
    }

    /** Looks up SLF4J by reflection, so that the SDK does not depend on it at build time or run time. */
    private static Object slf4j(Class<?> source) {
        try {
            return Class.forName("org.slf4j.LoggerFactory")
                    .getMethod("getLogger", Class.class)
                    .invoke(null, source);
        } catch (ReflectiveOperationException | LinkageError e) {
            return null;
        }
    }

    void info(String text) {
        write("info", Level.INFO, text, null);
    }

    void warn(String text, Throwable cause) {
        write("warn", Level.WARNING, text, cause);
    }

    void error(String text, Throwable cause) {
        write("error", Level.SEVERE, text, cause);
    }

    private void write(String method, Level level, String text, Throwable cause) {
        if (slf4j != null) {
            try {
                Method logMethod = Class.forName(
                                "org.slf4j.Logger", false, slf4j.getClass().getClassLoader())
                        .getMethod(method, String.class, Throwable.class);
                logMethod.invoke(slf4j, text, cause);
                return;
            } catch (ReflectiveOperationException e) {
                // Fall back to java.util.logging.
            }
        }
        java.logp(level, java.getName(), null, text, cause);
    }
}
