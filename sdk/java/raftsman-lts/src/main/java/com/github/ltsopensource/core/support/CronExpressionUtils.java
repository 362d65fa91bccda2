package com.github.ltsopensource.core.support;

import com.github.ltsopensource.core.exception.CronException;
import io.github.raftsman.lts.CronTimes;
import java.time.Instant;
import java.time.ZoneId;
import java.util.Date;

/** Evaluates cron expressions in the JVM's time zone, without contacting the cluster. */
public class CronExpressionUtils {
    private CronExpressionUtils() {}

    /**
     * Returns the next time of an expression, or null if it has none.
     *
     * @throws CronException if the expression is invalid
     */
    public static Date getNextTriggerTime(String cronExpression) {
        return getNextTriggerTime(cronExpression, null);
    }

    /**
     * Returns the first time of an expression after {@code timeAfter}, which defaults to now, or null if it has none.
     *
     * @throws CronException if the expression is invalid
     */
    public static Date getNextTriggerTime(String cronExpression, Date timeAfter) {
        Instant after = timeAfter == null ? Instant.now() : Instant.ofEpochMilli(timeAfter.getTime());
        Instant next = new CronTimes(cronExpression).next(after, ZoneId.systemDefault());
        return next == null ? null : Date.from(next);
    }

    public static boolean isValidExpression(String cronExpression) {
        try {
            new CronTimes(cronExpression);
            return true;
        } catch (CronException e) {
            return false;
        }
    }
}
