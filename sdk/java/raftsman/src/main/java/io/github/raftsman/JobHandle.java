package io.github.raftsman;

import java.time.Duration;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;

/**
 * A reference to a job in the cluster, used to wait for, inspect and manage the job.
 *
 * <p>Operations return an {@link Outcome}; having nothing to do is not an error. Some take a human-readable reason,
 * which appears in the job log and may be null.
 */
public class JobHandle {
    /** The longest wait of one long poll. It is short so that an unresponsive JobTracker is detected quickly. */
    private static final Duration WAIT_MAX = Duration.ofSeconds(4);
    /** Extra time for the response, beyond the caller's timeout. */
    private static final Duration RESPONSE_MARGIN = Duration.ofSeconds(1);

    /** Null for a job in the outbox. */
    private final JobClient client;
    /** The job's path in the HTTP API. */
    private final String path;

    private volatile String jobId;

    JobHandle(JobClient client, String path, String jobId) {
        this.client = client;
        this.path = path;
        this.jobId = jobId;
    }

    /** Creates the handle of a job in the outbox. Without a job id, {@link #jobId} fails like every other call. */
    JobHandle(String jobId) {
        this(null, "a job in the outbox", jobId);
    }

    private JobClient client() {
        requireInCluster();
        return client;
    }

    final void requireInCluster() {
        if (client == null) {
            String text = "the job was submitted in a transaction, so it does not exist before the commit and has no"
                    + " handle; give it a task id and use JobClient.task later, or submit it outside the transaction";
            throw new RaftsmanException("IN_OUTBOX", text, false, false, null);
        }
    }

    static JobHandle ofId(JobClient client, String jobId) {
        return new JobHandle(client, "/v1/jobs/" + Ids.encodePathSegment(jobId), jobId);
    }

    static JobHandle ofTask(JobClient client, String nodeGroup, String taskId) {
        return new JobHandle(
                client,
                "/v1/groups/" + Ids.encodePathSegment(nodeGroup) + "/tasks/" + Ids.encodePathSegment(taskId),
                null);
    }

    /**
     * Returns the job id. A handle that was created from a task id looks it up on the first call.
     *
     * @return an id such as {@code 42.0}
     * @throws NotFoundException if the job does not exist
     */
    public String jobId() {
        if (jobId == null) {
            jobId = status().jobId();
        }
        return jobId;
    }

    /**
     * Waits without a time limit until the job has finished.
     *
     * @return the result, whether or not the job succeeded; see {@link JobResult#orThrow}
     */
    public JobResult result() {
        return result(Duration.ofDays(36_500));
    }

    /**
     * Waits until the job has finished.
     *
     * @param timeout the longest time to wait
     * @return the result, whether or not the job succeeded; see {@link JobResult#orThrow}
     * @throws JobTimeoutException if the job does not finish in time; the job itself is not affected
     */
    public JobResult result(Duration timeout) {
        return awaitResult(client(), jobId(), timeout);
    }

    /** Waits for the job or run with this id. */
    static JobResult awaitResult(JobClient client, String id, Duration timeout) {
        int slash = id.indexOf('/');
        String job = slash < 0 ? id : id.substring(0, slash);
        String target = slash < 0 ? ofId(client, id).path : JobClient.runPath(id);
        long deadline = MonotonicClock.deadlineAfter(timeout);
        Supplier<Map<String, Object>> sendAlone = () -> {
            Duration remaining = MonotonicClock.remaining(deadline);
            Duration wait = remaining.compareTo(WAIT_MAX) < 0 ? remaining : WAIT_MAX;
            String resultPath = target + "/result?timeout=" + Json.duration(wait);
            return client.api().get(resultPath, wait, remaining.plus(RESPONSE_MARGIN));
        };
        while (true) {
            Map<String, Object> response = client.waits().await(id, deadline, sendAlone);
            if (slash >= 0) {
                // The response's own state is that of the job.
                response = new LinkedHashMap<>(response);
                response.put("state", Json.object(response, "run").get("state"));
            }
            if (Boolean.TRUE.equals(response.get("done"))) {
                return new JobResult(job, response);
            }
            if (MonotonicClock.hasPassed(deadline)) {
                String state = Json.text(response, "state", "UNKNOWN");
                throw new JobTimeoutException("job " + id + " is still " + state + " after " + Json.duration(timeout)
                        + "; wait again or cancel it");
            }
        }
    }

    /**
     * Fetches the job's current status.
     *
     * @return a snapshot of the job
     * @throws NotFoundException if the job does not exist
     */
    public JobStatus status() {
        return new JobStatus(Json.object(client().api().get(path), "job"));
    }

    /**
     * Fetches the job log, ordered by run and oldest line first.
     *
     * @return the first 1,000 lines at most
     */
    public List<JobLogLine> logs() {
        return readLogs("").lines();
    }

    /**
     * Fetches only the new lines of the job log, for example to stream them to a page. It does not wait for lines.
     *
     * @param after the {@linkplain LogPage#cursor cursor} of the previous page; null or empty for the first line
     * @return the lines and the next cursor
     */
    public LogPage logs(String after) {
        return readLogs("&after=" + (after == null || after.isEmpty() ? "start" : Ids.encodePathSegment(after)));
    }

    private LogPage readLogs(String query) {
        return new LogPage(
                client().api().get("/v1/jobs/" + Ids.encodePathSegment(jobId()) + "/logs?page_size=1000" + query));
    }

    /**
     * Cancels the job.
     *
     * @return CANCELLED, CANCEL_REQUESTED, ALREADY_FINISHED or NOT_FOUND
     */
    public Outcome cancel() {
        return cancel(null);
    }

    /**
     * Cancels the job and records a reason.
     *
     * @param reason a note for the job log, or null
     * @return CANCELLED, CANCEL_REQUESTED, ALREADY_FINISHED or NOT_FOUND
     */
    public Outcome cancel(String reason) {
        return operation("/cancel", reason);
    }

    /**
     * Stops the run that is currently executing. Later runs of the job are not affected.
     *
     * @param reason a note for the job log, or null
     * @return REQUESTED, NOT_EXECUTING, ALREADY_FINISHED or NOT_FOUND
     */
    public Outcome terminate(String reason) {
        JobStatus current = status();
        return current.runId().isEmpty() ? Outcome.NOT_EXECUTING : client().terminate(current.runId(), reason);
    }

    /**
     * Suspends the job. Running executions finish, but no new ones start until the job is resumed.
     *
     * @param reason a note for the job log, or null
     * @return SUSPENDED, ALREADY_SUSPENDED, ENDED, CANCEL_REQUESTED, ALREADY_FINISHED or NOT_FOUND
     */
    public Outcome suspend(String reason) {
        return operation("/suspend", reason);
    }

    /**
     * Resumes a suspended job. Its schedule continues from the current time.
     *
     * @param reason a note for the job log, or null
     * @return RESUMED, NOT_SUSPENDED, ENDED, CANCEL_REQUESTED, ALREADY_FINISHED or NOT_FOUND
     */
    public Outcome resume(String reason) {
        return operation("/resume", reason);
    }

    /**
     * Runs the job now, without changing its schedule.
     *
     * @param reason a note for the job log, or null
     * @return TRIGGERED, ALREADY_READY, ALREADY_RUNNING or NOT_FOUND
     */
    public Outcome trigger(String reason) {
        return operation("/trigger", reason);
    }

    /**
     * Runs the job now with another payload or additional parameters. Only this run and its retries use them.
     *
     * @param overrides the input of this run
     * @param reason a note for the job log, or null
     * @return TRIGGERED or NOT_FOUND
     * @throws InvalidRequestException if the overrides are invalid, or the job's only run is already ready or running
     */
    public Outcome trigger(RunOverrides overrides, String reason) {
        Map<String, Object> body = reasonBody(reason);
        body.put("overrides", overrides.json());
        return client().api().operation("POST", path + "/trigger", body);
    }

    /**
     * Triggers the job and returns the run, so that you can wait for it.
     *
     * @param overrides the input of this run, or null
     * @param reason a note for the job log, or null
     * @return the run's handle
     * @throws NotFoundException if the job does not exist
     */
    public RunHandle startRun(RunOverrides overrides, String reason) {
        Map<String, Object> body = reasonBody(reason);
        if (overrides != null) {
            body.put("overrides", overrides.json());
        }
        String runId = Json.text(client().api().post(path + "/trigger", body), "run_id", "");
        if (runId.isEmpty()) {
            throw new NotFoundException("JOB_NOT_FOUND", "there is no job at " + path, false, false, null);
        }
        return client().run(runId);
    }

    /**
     * Retries the job's most recent dead run as a new run, which keeps the checkpoints. A workflow resumes at its
     * failed steps. To retry a FAILED run too, pass {@link RetryOptions#includeFailed}.
     *
     * @param reason a note for the job log, or null
     * @return ACCEPTED, NOT_DEAD or NOT_FOUND
     */
    public Outcome retry(String reason) {
        return operation("/retry", reason);
    }

    /**
     * Like {@link #retry(String)}, with options.
     *
     * @param options such as {@code RetryOptions.create().includeFailed()}
     * @param reason a note for the job log, or null
     * @return ACCEPTED, NOT_DEAD or NOT_FOUND
     */
    public Outcome retry(RetryOptions options, String reason) {
        Map<String, Object> body = reasonBody(reason);
        body.putAll(options.json());
        return client().api().operation("POST", path + "/retry", body);
    }

    /**
     * Retries a workflow, and repeats or skips some of its steps.
     *
     * @param rerun the steps that run again although they succeeded
     * @param skip the failed steps that are to count as successful
     * @param reason a note for the job log, or null
     * @return ACCEPTED, NOT_DEAD or NOT_FOUND
     */
    public Outcome retry(List<String> rerun, List<String> skip, String reason) {
        return retry(RetryOptions.create().with("rerun_steps", rerun).with("skip_steps", skip), reason);
    }

    /**
     * Like {@link #retry(String)}, but the new run keeps no checkpoints, signals or finished steps.
     *
     * @param reason a note for the job log, or null
     * @return ACCEPTED, NOT_DEAD or NOT_FOUND
     */
    public Outcome retryFromStart(String reason) {
        return retry(RetryOptions.create().fromStart(), reason);
    }

    /**
     * Marks the job's most recent FAILED or DEAD run as handled, so that it no longer counts as a problem.
     *
     * @param reason a note for the job log, or null
     * @return the outcome
     */
    public DismissOutcome dismiss(String reason) {
        Map<String, Object> body = reasonBody(reason);
        body.put("include_failed", true);
        return client().api()
                .operation("POST", path + "/dismiss", body, DismissOutcome.NOT_FOUND, DismissOutcome.UNKNOWN);
    }

    /**
     * Sends a signal to the job's only active run, which keeps it until it is received.
     *
     * @param name the signal's name; 1 to 128 bytes of printable text
     * @param payload at most 64 KiB, converted like a result of its class, or null for none
     * @return the id of the run that got the signal
     * @throws ConflictException if the job has no active run or several, or the run has 100 unread signals
     */
    public String signal(String name, Object payload) {
        return latestRun().signal(name, payload);
    }

    /**
     * Sends a signal under an idempotency key. For 24 hours, a repetition sends no second signal.
     *
     * @param name the signal's name; 1 to 128 bytes of printable text
     * @param payload at most 64 KiB, converted like a result of its class, or null for none
     * @param requestId 1 to 256 printable ASCII characters without spaces, unique in the whole cluster
     * @return the id of the run that got the signal
     */
    public String signal(String name, Object payload, String requestId) {
        return latestRun().signal(name, payload, requestId);
    }

    /**
     * Returns a handle that refers to the newest run at the time of each call. No request is sent.
     *
     * @return the run's handle
     */
    public RunHandle latestRun() {
        return new RunHandle(client(), path, null);
    }

    /**
     * Runs a copy of this periodic job for each of its scheduled times in a range.
     *
     * @param backfill the range and settings
     * @return the backfill's job id and size
     */
    public BackfillResult backfill(Backfill backfill) {
        return new BackfillResult(client().api().post(path + "/backfill", backfill.json()));
    }

    /**
     * Deletes the job together with its history and its waiting runs.
     *
     * @return DELETED, EXECUTING or NOT_FOUND
     */
    public Outcome delete() {
        return client().api().operation("DELETE", path, null);
    }

    /**
     * Updates the job. The changes apply immediately to runs that have not started.
     *
     * @param changes the fields to change, set on {@link Job#changes}
     * @param reason a note for the job log, or null
     * @return UPDATED, ALREADY_FINISHED, KEY_TAKEN or NOT_FOUND
     * @throws NotFoundException if the changes name a gate or calendar that does not exist
     */
    public Outcome update(Job changes, String reason) {
        Map<String, Object> body = reasonBody(reason);
        body.put("job", changes.json());
        return client().api().operation("POST", path + "/update", body);
    }

    private Outcome operation(String suffix, String reason) {
        return client().api().operation("POST", path + suffix, reasonBody(reason));
    }

    static Map<String, Object> reasonBody(String reason) {
        return new LinkedHashMap<>(
                reason == null ? Collections.<String, Object>emptyMap() : Collections.singletonMap("reason", reason));
    }

    @Override
    public String toString() {
        return path;
    }
}
