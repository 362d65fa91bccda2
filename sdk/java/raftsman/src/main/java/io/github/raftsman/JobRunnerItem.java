package io.github.raftsman;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Marks a method as the runner for one or more job kinds.
 *
 * <p>The method takes a {@link JobContext}, a {@link BizLogger}, both or no parameters. It returns a {@link Result}, a
 * {@code String}, a {@code byte[]} or {@code void}.
 *
 * @see TaskTracker.Builder#runners(Object)
 */
@Documented
@Target(ElementType.METHOD)
@Retention(RetentionPolicy.RUNTIME)
public @interface JobRunnerItem {
    /**
     * Returns the job kinds that the method executes.
     *
     * @return at least one kind
     */
    String[] value();
}
