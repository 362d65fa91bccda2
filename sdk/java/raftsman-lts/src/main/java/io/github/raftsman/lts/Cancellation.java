package io.github.raftsman.lts;

import io.github.raftsman.AccessException;
import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobState;
import io.github.raftsman.JobStatus;
import io.github.raftsman.NotFoundException;
import io.github.raftsman.OnConflict;
import io.github.raftsman.Outcome;
import io.github.raftsman.SubmittedJob;
import java.time.Duration;
import java.time.Instant;

/**
 * Cancels a job with LTS's semantics: no further runs start, but an executing run is allowed to finish. The cluster's
 * own cancel operation would stop that run.
 *
 * <p>A job that is executing is therefore replaced by a placeholder revision that never starts. The placeholder is a schedule
 * without an occurrence, so the job ends with the result of the executing run.
 */
final class Cancellation {
    private static final Duration SHORTEST_DEADLINE = Duration.ofMillis(1);
    private static final Duration YEAR = Duration.ofDays(365);

    private Cancellation() {}

    /** Cancels the job. Returns false if it does not exist, has finished, or has no run after the executing one. */
    static boolean cancel(JobClient client, String taskId, String nodeGroup) {
        JobStatus status;
        try {
            status = client.task(nodeGroup, taskId).status();
        } catch (NotFoundException e) {
            return false;
        }
        if (status.state() != JobState.EXECUTING) {
            Outcome outcome = client.job(status.jobId()).cancel("cancelJob");
            return outcome == Outcome.CANCELLED || outcome == Outcome.CANCEL_REQUESTED;
        }
        if (!new TaskHolder(status).hasLaterRuns()) {
            return false;
        }
        Job placeholder = Job.of(JobFields.KIND)
                .taskId(taskId)
                .nodeGroup(nodeGroup)
                .param(JobFields.PLACEHOLDER, "cancelled")
                .startDeadline(SHORTEST_DEADLINE)
                .notifyOnFailure(false)
                .onConflict(OnConflict.REPLACE);
        try {
            submitWithoutOccurrence(client, placeholder);
        } catch (AccessException e) {
            // The token may not update jobs. This placeholder misses its start deadline.
            client.submit(placeholder.triggerTime(Instant.EPOCH));
        }
        return true;
    }

    /**
     * A submit needs an occurrence, so this takes two steps. The schedule first gets a distant first time. Without that time,
     * it continues one interval from now, which is after its end.
     */
    private static void submitWithoutOccurrence(JobClient client, Job placeholder) {
        Instant end = Instant.now().plus(YEAR.multipliedBy(2));
        Duration interval = YEAR.multipliedBy(4);
        SubmittedJob job = client.submit(placeholder.repeat(interval, 1, end.minus(YEAR)).endTime(end).countRuns(true));
        // The expected revision protects a job that has replaced the placeholder in the meantime.
        client.call("POST", "/v1/jobs/" + job.jobId() + "/update",
                "{\"job\":{\"repeat\":{\"interval\":\"" + interval.getSeconds() + "s\"}},\"update_mask\":\"repeat\","
                        + "\"reason\":\"cancelJob\",\"expected_revision\":" + job.revision() + "}");
    }
}
