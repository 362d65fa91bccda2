package io.github.raftsman.lts;

import com.github.ltsopensource.core.domain.Job;
import io.github.raftsman.JobState;
import io.github.raftsman.JobStatus;
import io.github.raftsman.OnConflict;
import java.time.Instant;
import java.util.List;
import java.util.Map;

/**
 * The job that holds a task id, as LTS would see it.
 *
 * <p>In LTS, only schedules and waiting jobs hold their task ids. In the cluster, an executing run does too. A job that
 * must follow such a run, its successor, therefore replaces the run's job, which lets the run finish.
 */
final class TaskHolder {
    /** Names the run that a successor follows, which distinguishes it from an operator's update of that run's job. */
    private static final String FOLLOWS = "__LTS_follows";

    private final JobStatus status;
    private final Map<String, Object> json;
    private final Map<String, Object> params;

    TaskHolder(JobStatus status) {
        this.status = status;
        this.json = JsonFields.read(status.toJson());
        this.params = JsonFields.object(JsonFields.object(json, "spec"), "params");
    }

    /** Returns what to submit for a job that got EXISTS because of this holder, or null if the job is a duplicate. */
    io.github.raftsman.Job resubmission(Job job, io.github.raftsman.Job submitted, long submitTime) {
        boolean isSchedule = job.isCron() || job.isRepeatable();
        boolean yieldsToExecuting = Boolean.parseBoolean(job.getParam("__LTS_ignoreAddOnExecuting"));
        if (status.state().isFinal()) {
            // The holder ended after it had caused EXISTS, which may be long ago if the submit was retried.
            boolean follows = isSchedule ? !isPeriodic() : !yieldsToExecuting && wasExecutingAt(submitTime);
            return isCancelled() || follows ? submitted : null;
        }
        if (!isCancelled() && (status.state() != JobState.EXECUTING || status.runId().equals(params.get(FOLLOWS)))) {
            return null;
        }
        if (isSchedule) {
            return isPeriodic() ? null : submitted.onConflict(OnConflict.REPLACE);
        }
        if (yieldsToExecuting) {
            return null;
        }
        // A replacement would end the schedule, so the caller gets the cluster's rejection.
        return isPeriodic() ? submitted.onConflict(OnConflict.REJECT) : submitted.param(FOLLOWS, status.runId()).onConflict(OnConflict.REPLACE);
    }

    /** Returns whether a schedule or a successor follows the executing run. */
    boolean hasLaterRuns() {
        return !isCancelled() && (isPeriodic() || JsonFields.number(JsonFields.object(json, "run"), "revision") < status.revision());
    }

    /** The hidden params also cover the job's type, retries and feedback. */
    boolean hasParamsOf(Job job) {
        return params.equals(JobFields.params(job, JsonFields.text(JsonFields.object(json, "spec"), "submit_node_group")));
    }

    boolean wasCreatedAfter(long epochMillis) {
        return isAfter(json, "create_time", epochMillis);
    }

    /** For a holder that was active at this time and has ended, returns whether its last execution had already begun. */
    private boolean wasExecutingAt(long epochMillis) {
        List<Map<String, Object>> attempts = JsonFields.objects(JsonFields.object(json, "run"), "attempts");
        return status.state() != JobState.CANCELLED && !attempts.isEmpty()
                && attempts.stream().noneMatch(attempt -> isAfter(attempt, "dispatch_time", epochMillis));
    }

    private static boolean isAfter(Map<String, Object> fields, String name, long epochMillis) {
        return Instant.parse(JsonFields.text(fields, name)).toEpochMilli() > epochMillis;
    }

    private boolean isCancelled() {
        return params.containsKey(JobFields.PLACEHOLDER);
    }

    private boolean isPeriodic() {
        String type = JsonFields.text(json, "job_type");
        return "CRON".equals(type) || "REPEAT".equals(type);
    }
}
