package com.github.ltsopensource.spring.tasktracker;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * A method that executes jobs. It takes a Job, a JobContext, a JobExtInfo, a BizLogger, or several of them, and returns a Result or nothing.
 */
@Documented
@Target({ElementType.METHOD, ElementType.TYPE})
@Retention(RetentionPolicy.RUNTIME)
public @interface JobRunnerItem {
    /** The jobs: those whose task id, or parameter that {@link JobDispatcher} looks at, is this. Without it: those for which there is no other. */
    String shardValue() default "";
}
