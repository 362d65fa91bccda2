package io.github.raftsman.lts;

import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobState;
import io.github.raftsman.JobStatus;
import io.github.raftsman.NotFoundException;
import io.github.raftsman.OnConflict;
import io.github.raftsman.Outcome;
import java.time.Duration;
import java.time.Instant;

/**
 * Cancels a job with LTS's semantics: no further runs start, but an executing run is allowed to finish. The cluster's
 * own cancel operation would stop that run.
 *
 * <p>A job that is executing is therefore replaced by a placeholder revision that never starts, because it was
 * due long ago and its start deadline has passed. That is intended, so it raises no alarm.
 */
final class Cancellation {
    private static final Duration SHORTEST_DEADLINE = Duration.ofMillis(1);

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
        client.submit(Job.of(JobFields.KIND)
                .taskId(taskId)
                .nodeGroup(nodeGroup)
                .param(JobFields.PLACEHOLDER, "cancelled")
                .triggerTime(Instant.EPOCH)
                .startDeadline(SHORTEST_DEADLINE)
                .notifyOnFailure(false)
                .onConflict(OnConflict.REPLACE));
        return true;
    }
}
