package io.github.raftsman.lts;

import com.github.ltsopensource.core.domain.Job;
import io.github.raftsman.JobState;
import io.github.raftsman.JobStatus;
import java.util.Map;

/**
 * The job that holds a task id in the cluster, and the one rule for a submit that meets it.
 *
 * <p>In LTS, only schedules and waiting jobs hold their task ids. In the cluster, an executing run does too. A job that
 * must follow such a run, its successor, therefore replaces the run's job, which lets the run finish.
 *
 * <p>The rule uses only the holder's present state. The submit has not returned yet, so it may take effect now, whatever
 * the holder did when the first request arrived.
 */
final class TaskHolder {
    /** Names the run that a successor follows, which distinguishes it from an operator's update of that run's job. */
    static final String FOLLOWS = "__LTS_follows";

    /** What becomes of a submit. */
    enum Decision {
        /** The holder has ended, so the job is submitted again. */
        SUBMIT,
        /** The job takes the holder's place, after its executing run if it has one. */
        REPLACE,
        /** The job is a duplicate. */
        IGNORE,
        /** LTS would keep both jobs, but a task id names only one. */
        REJECT
    }

    private final JobStatus status;
    private final Map<String, Object> json;
    private final Map<String, Object> spec;
    private final Map<String, Object> params;

    TaskHolder(JobStatus status) {
        this.status = status;
        this.json = JsonFields.read(status.toJson());
        this.spec = JsonFields.object(json, "spec");
        this.params = JsonFields.object(spec, "params");
    }

    Decision decide(Job job) {
        if (status.state().isFinal()) {
            return Decision.SUBMIT;
        }
        boolean isSchedule = JobFields.isSchedule(job);
        if (isSchedule != isPeriodic() && isWaiting() && (isSchedule ? !job.isRelyOnPrevCycle() : mayOverlap())) {
            return Decision.REJECT;
        }
        if (job.isReplaceOnExist()) {
            return Decision.REPLACE;
        }
        if (!isSchedule && Boolean.parseBoolean(job.getParam("__LTS_ignoreAddOnExecuting"))) {
            return Decision.IGNORE;
        }
        if (!isWaiting()) {
            return Decision.REPLACE;
        }
        return !isSchedule && isPeriodic() && status.state() == JobState.EXECUTING ? Decision.REJECT : Decision.IGNORE;
    }

    String runId() {
        return status.runId();
    }

    /** Returns whether a schedule or a successor follows the executing run. */
    boolean hasLaterRuns() {
        return !isCancelled() && (isPeriodic() || JsonFields.number(JsonFields.object(json, "run"), "revision") < status.revision());
    }

    /** Returns whether the active holder has work that has not started, which is when it holds its task id in LTS. */
    private boolean isWaiting() {
        return !isCancelled() && (isPeriodic() || status.state() != JobState.EXECUTING || status.runId().equals(params.get(FOLLOWS)));
    }

    private boolean isCancelled() {
        return params.containsKey(JobFields.PLACEHOLDER);
    }

    private boolean isPeriodic() {
        String type = JsonFields.text(json, "job_type");
        return "CRON".equals(type) || "REPEAT".equals(type);
    }

    private boolean mayOverlap() {
        return "false".equals(JsonFields.text(spec, "rely_on_previous_cycle"));
    }
}
