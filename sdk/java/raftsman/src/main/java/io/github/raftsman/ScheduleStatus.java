package io.github.raftsman;

import java.time.Duration;
import java.time.Instant;
import java.util.Map;

/** A snapshot of a schedule; see {@link GroupSchedules#list}. */
public final class ScheduleStatus {
    private final Map<String, Object> json;

    ScheduleStatus(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the schedule's name.
     *
     * @return the task id
     */
    public String taskId() {
        return status().job().taskId();
    }

    /**
     * Returns the job id.
     *
     * @return an id such as {@code 42.0}
     */
    public String jobId() {
        return status().jobId();
    }

    /**
     * Returns the job's kind.
     *
     * @return a name such as {@code report.daily}
     */
    public String kind() {
        return status().job().kind();
    }

    /**
     * Returns the cron expression.
     *
     * @return the expression, or null if the schedule has an interval
     */
    public String cron() {
        return Json.text(timing("cron"), "expression", null);
    }

    /**
     * Returns the time zone of the cron expression.
     *
     * @return a name such as {@code Europe/Berlin}, or null if the schedule has an interval
     */
    public String timeZone() {
        return cron() == null ? null : Json.text(timing("cron"), "time_zone", "UTC");
    }

    /**
     * Returns the time between occurrences.
     *
     * @return the interval, or null if the schedule has a cron expression
     */
    public Duration interval() {
        return Json.duration(timing("repeat"), "interval");
    }

    /**
     * Returns whether the schedule is suspended.
     *
     * @return true if it starts no runs until it is resumed
     */
    public boolean isSuspended() {
        return status().json().get("suspend_time") != null;
    }

    /**
     * Returns the next scheduled time.
     *
     * @return the time, or null if there is none
     */
    public Instant nextTime() {
        return status().nextTime();
    }

    /**
     * Returns whether the schedule needs attention.
     *
     * @return the health; never null
     */
    public ScheduleHealth health() {
        return Json.enumValue(ScheduleHealth.class, json, "health", ScheduleHealth.UNKNOWN);
    }

    /**
     * Returns the whole status of the job.
     *
     * @return the status, whose job has no payload
     */
    public JobStatus status() {
        return new JobStatus(Json.object(json, "job"));
    }

    private Map<String, Object> timing(String field) {
        return Json.object(status().job().json(), field);
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
