package com.github.ltsopensource.spring.tasktracker;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Marks a method that executes jobs. It takes any combination of Job, JobContext, JobExtInfo and BizLogger, and returns
 * a Result or void.
 */
@Documented
@Target({ElementType.METHOD, ElementType.TYPE})
@Retention(RetentionPolicy.RUNTIME)
public @interface JobRunnerItem {
    /**
     * The task id, or the value of {@link JobDispatcher}'s shard field, that selects this method. Empty, the default,
     * makes it the fallback for unmatched jobs.
     */
    String shardValue() default "";
}
