package io.github.raftsman;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Marks a method as the runner for one or more job kinds.
 *
 * <p>The method can take a {@link JobContext}, a {@link BizLogger} and one parameter of any other type, which receives
 * the payload. It returns a {@link Result}, nothing, or the result's value. Types are converted as in a
 * {@link JobDefinition}.
 *
 * <p>The other attributes are default options for these kinds. They apply to the method's {@link JobCron} schedules and
 * to the submits of a client that knows them: Spring's client, or one with {@link JobClient.Builder#defaultsOf}.
 * Durations are written as {@code 500ms}, {@code 30s} or {@code 1h30m}. In Spring, the text attributes other than the
 * kinds can contain property placeholders.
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

    /**
     * Returns the default number of retries; see {@link Job#retries}. Other libraries call this {@code maxRetries}.
     *
     * @return 0 to 10,000, or -1 for no default
     */
    int retries() default -1;

    /**
     * Returns the default of {@link Job#atMostOnce}. Like the other defaults, it does not apply to the submits of a
     * client that does not know it. To cover those, call {@link JobContext#atMostOnce} in the method.
     *
     * @return true if a run must never start twice; this excludes retries
     */
    boolean atMostOnce() default false;

    /**
     * Returns the default of {@link Job#reclaimsMax}.
     *
     * @return 0 to 1,000, or -1 for no default
     */
    int reclaimsMax() default -1;

    /**
     * Returns the default of {@link Job#secretPayload}. The TaskTracker declares it to the cluster, so it also applies
     * to the submits of a client that does not know it.
     *
     * @return true if only the executing TaskTracker may receive the payload
     */
    boolean secretPayload() default false;

    /**
     * Returns the delay before the first retry. It is fixed unless {@link #backoffMax} is set.
     *
     * @return a duration, or an empty string for no default
     */
    String backoff() default "";

    /**
     * Returns the longest delay of an exponential backoff that starts at {@link #backoff}.
     *
     * @return a duration, or an empty string for a fixed delay
     */
    String backoffMax() default "";

    /**
     * Returns the default run timeout; see {@link Job#timeout}.
     *
     * @return a duration, or an empty string for no default
     */
    String timeout() default "";

    /**
     * Returns the name of the default gate. With a limit, the gate is declared; without one, it must exist.
     *
     * @return the name, or an empty string for no gate
     */
    String gate() default "";

    /**
     * Returns the concurrency per key of the gate; see {@link Gate#concurrency(int)}.
     *
     * @return the limit, or -1 for none
     */
    int gateConcurrency() default -1;

    /**
     * Returns the concurrency of the whole gate; see {@link Gate#totalConcurrency(int)}.
     *
     * @return the limit, or -1 for none
     */
    int gateTotalConcurrency() default -1;

    /**
     * Returns the rate per key of the gate; see {@link Gate#rate(String)}.
     *
     * @return a rate such as {@code 10/s}, or an empty string for none
     */
    String gateRate() default "";

    /**
     * Returns the rate of the whole gate; see {@link Gate#totalRate(String)}.
     *
     * @return a rate such as {@code 100/s}, or an empty string for none
     */
    String gateTotalRate() default "";

    /**
     * Returns how many executions of a key must fail in a row to trip the gate's breaker; see {@link Breaker}.
     *
     * @return the number, 0 to remove the gate's breaker, or -1 to leave it as it is
     */
    int gateBreaker() default -1;

    /**
     * Returns the default node group of submitted jobs. Other libraries call this the {@code queue}.
     *
     * @return the group's name, or an empty string for no default
     */
    String nodeGroup() default "";

    /**
     * Returns whether {@link TaskTracker.Builder#retryUndecodable} is enabled for this method.
     *
     * @return false to turn it off, or true to follow the TaskTracker
     */
    boolean retryUndecodable() default true;

    /**
     * Returns whether {@link TaskTracker.Builder#rejectMissingFields} is enabled for this method.
     *
     * @return true to enable it, or false to follow the TaskTracker
     */
    boolean rejectMissingFields() default false;

    /**
     * Returns whether {@link TaskTracker.Builder#rejectLossyValues} is enabled for this method.
     *
     * @return false to turn it off, or true to follow the TaskTracker
     */
    boolean rejectLossyValues() default true;
}
