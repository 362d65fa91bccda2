package io.github.raftsman;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Repeatable;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Runs a {@link JobRunnerItem} method on a schedule, once per occurrence in the whole node group. The TaskTracker
 * registers the schedule at each start; see {@link TaskTracker.Builder#schedule}. In Spring, every attribute can
 * contain property placeholders.
 */
@Documented
@Target(ElementType.METHOD)
@Retention(RetentionPolicy.RUNTIME)
@Repeatable(JobCron.List.class)
public @interface JobCron {
    /** The expression that turns the registration off. It does not cancel a schedule that is already registered. */
    String DISABLED = "-";

    /**
     * Returns the cron expression. With six fields, weekdays must be names such as {@code MON-FRI}, because Spring and
     * Quartz number them differently.
     *
     * @return an expression with 5, 6 or 7 fields, an interval such as {@code @every 90s}, or {@link #DISABLED}
     */
    String value() default "";

    /**
     * Returns the time from the end of one run to the start of the next. Set either this or an expression. The first
     * run is due when the schedule is first registered.
     *
     * @return a duration such as {@code 30s}, or {@link #DISABLED}
     */
    String fixedDelay() default "";

    /**
     * Returns the time zone of the expression. Unlike in Spring's {@code Scheduled}, the default is not the JVM's zone.
     *
     * @return an IANA name such as {@code Europe/Berlin}; default: UTC
     */
    String zone() default "";

    /**
     * Returns the schedule's stable name, which is its task id.
     *
     * @return the name; default: the method's first kind
     */
    String name() default "";

    /**
     * Returns the payload of each run.
     *
     * @return JSON for a method that takes an object, or text; default: none
     */
    String payload() default "";

    /** Holds the schedules of a method that has several. */
    @Documented
    @Target(ElementType.METHOD)
    @Retention(RetentionPolicy.RUNTIME)
    @interface List {
        /**
         * Returns the schedules.
         *
         * @return schedules with different names
         */
        JobCron[] value();
    }
}
