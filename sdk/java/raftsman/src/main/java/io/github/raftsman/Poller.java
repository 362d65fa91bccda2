package io.github.raftsman;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Supplier;

/**
 * The TaskTracker's long-poll loop. Each poll is a heartbeat and lists the executions that the TaskTracker holds. Each
 * response lists executions to start and to stop.
 */
final class Poller {
    /** The limit for each text of an error's origin, until a poll reports the cluster's. */
    private static final int ORIGIN_BYTES_MAX = 256;

    static final Duration TERMINATE_GRACE_DEFAULT = Duration.ofSeconds(10);

    private static final Log LOG = Log.of(TaskTracker.class);
    /** A JobTracker responds within one second, and a lease of seven must leave time for further attempts. */
    private static final Duration READ_TIMEOUT = Duration.ofMillis(2_500);
    /** The longest time between two progress reports of a download that has not timed out. */
    private static final Duration DOWNLOAD_SILENCE_MAX = Duration.ofSeconds(3);

    private static final long RETRY_DELAY_MS = 1_000;
    private static final long STALE_RESPONSE_DELAY_MS = 50;

    private final ExecutionTable executions;
    private final ApiClient api;
    private final Map<String, Object> sessionFields;
    private final Owner owner;
    private final PollRetries retries;
    private final AtomicLong lastPollNumber = new AtomicLong();
    /** Opens when the current attempt to poll, or the first one, has ended. */
    private volatile CountDownLatch attemptEnded = new CountDownLatch(1);

    /** When the request that obtained the lease was sent. */
    private long leaseStart = MonotonicClock.now();

    /** Whether the last poll succeeded and had no jobs. */
    private boolean wasIdle;
    /** The executions that the last poll delivered. */
    private List<String> previousJobs = Collections.emptyList();

    private volatile int logBytesMax;
    private volatile long leaseDeadline;
    private volatile long downloadingUntil = MonotonicClock.now();
    private volatile boolean hasResponse;
    private volatile int originBytesMax = ORIGIN_BYTES_MAX;
    private volatile int resultLinesBytesMax;
    private volatile int progressMessageBytesMax;
    private volatile boolean isDrainedByOperator;
    private volatile boolean hasOldLeader;
    private volatile Duration stopWorkingAfter = Duration.ofSeconds(7);
    private volatile Duration terminateGrace = TERMINATE_GRACE_DEFAULT;

    /** The parts of the TaskTracker that the poll loop reads and controls. */
    interface Owner {
        int concurrency();

        /** Returns the job kinds that have a runner. An empty list means all kinds. */
        List<String> kinds();

        Map<String, String> labels();

        /** Returns the names of the boolean fields of a poll that are true of this TaskTracker. */
        List<String> traits();

        List<String> secretKinds();

        /** Returns the kinds of the failure handlers that {@link #kinds} does not name. */
        List<String> failureHandlerKinds();

        boolean isDraining();

        /** Called for each poll response. */
        void onResponse();

        /** Starts an execution, unless it is a duplicate of one that was already started. */
        void start(Map<String, Object> push, int logBytesMax);

        void stop(String execution, String reason, Duration grace);

        /** Called when an operator asks the TaskTracker to drain and exit. */
        void drainAndLeave(String reason);
    }

    Poller(ExecutionTable executions, ApiClient api, Map<String, Object> sessionFields, Owner owner) {
        this.executions = executions;
        this.api = api;
        this.sessionFields = sessionFields;
        this.owner = owner;
        this.retries = new PollRetries(api, LOG);
    }

    /** Appends the error of the latest poll, if it failed, to the description of a problem. */
    String explain(String problem) {
        return retries.explain(problem);
    }

    Duration stopWorkingAfter() {
        return stopWorkingAfter;
    }

    /** Returns whether any poll has received a response. */
    boolean hasResponse() {
        return hasResponse;
    }

    /** Like {@link #hasResponse}, but the response to a final poll also counts. */
    boolean hasConnected() {
        return retries.hasConnected();
    }

    /** Returns the cluster's {@code scheduler.terminate_grace} setting. */
    Duration terminateGrace() {
        return terminateGrace;
    }

    /** Returns the limit for each string of an error origin, or 0 if the cluster would reject an origin. */
    int originBytesMax() {
        return originBytesMax;
    }

    /** Returns the limit for the log lines in a result, or 0 if the cluster would reject them. */
    int resultLinesBytesMax() {
        return resultLinesBytesMax;
    }

    /** Returns the limit for a progress message, or 0 if the cluster would reject one. */
    int progressMessageBytesMax() {
        return progressMessageBytesMax;
    }

    /** Such a TaskTracker gets no new jobs, but keeps running. The operator can undo the drain. */
    boolean isDrainedByOperator() {
        return isDrainedByOperator;
    }

    /** Returns whether the last poll came from a leader that may not understand this SDK's results. */
    boolean hasOldLeader() {
        return hasOldLeader;
    }

    /** Returns whether the cluster has been unreachable for so long that it may have reclaimed the executions. */
    boolean isCutOff() {
        return hasResponse && MonotonicClock.hasPassed(leaseDeadline);
    }

    /** Returns whether a slow poll response has recently made progress. */
    boolean isDownloading() {
        return !MonotonicClock.hasPassed(downloadingUntil);
    }

    /**
     * Polls until the TaskTracker has left the cluster.
     *
     * @throws RaftsmanException if the cluster rejects the TaskTracker permanently
     */
    void run() throws InterruptedException {
        SharedPolls shared = SharedPolls.join(api.pool());
        try {
            pollUntilLeft(shared);
        } finally {
            shared.leave();
        }
    }

    private void pollUntilLeft(SharedPolls shared) throws InterruptedException {
        boolean hasLeft = false;
        boolean isIdentityInUse = false;
        while (!hasLeft) {
            long pollNumber = lastPollNumber.incrementAndGet();
            try {
                hasLeft = !pollShared(shared, pollNumber) && pollAlone(pollNumber);
                isIdentityInUse = false;
            } catch (ConflictException e) {
                if (!isIdentityInUse) {
                    isIdentityInUse = true;
                    LOG.warn(e.getMessage() + "; this TaskTracker will take over when the other one disconnects", null);
                }
                Thread.sleep(RETRY_DELAY_MS);
            } catch (IllegalArgumentException e) {
                LOG.error("cannot parse the poll response", e);
                Thread.sleep(RETRY_DELAY_MS);
            }
        }
    }

    /** Makes the poll in flight return, so that the next one announces the drain or leaves. */
    void endWait() {
        long pollNumber = lastPollNumber.get();
        if (hasResponse) {
            Threads.start("raftsman-end-wait", () -> {
                Map<String, Object> body = body(pollNumber, false);
                body.put("no_wait", true);
                sendHeartbeat(body);
            });
        }
    }

    /** Called when the cluster has acknowledged results or returns. */
    void onReported() {
        if (owner.isDraining() && executions.isEmpty()) {
            endWait();
        }
    }

    /**
     * Waits for a poll that is in flight, which would open the session again if a leave request overtook it. Returns
     * whether the cluster has responded, in which case the loop leaves by itself.
     */
    boolean awaitPendingPoll(Duration timeout) throws InterruptedException {
        return attemptEnded.await(timeout.toMillis(), TimeUnit.MILLISECONDS) && hasConnected();
    }

    /** Ends the session that the first poll may have opened, although its response has not arrived. */
    void leaveUnconfirmedSession() {
        try {
            String body = Json.write(body(lastPollNumber.incrementAndGet(), executions.isEmpty()));
            HttpConnection.Response response = api.pool()
                    .send(
                            api.pool().begin(() -> false),
                            "POST",
                            "/v1/poll",
                            Ids.ProcessHeader.LINE,
                            body,
                            READ_TIMEOUT);
            // The TaskTracker is draining, so this returns the jobs to the cluster.
            Json.objects(Json.read(response.body), "jobs").forEach(job -> owner.start(job, 0));
        } catch (IOException | SettingException | IllegalArgumentException e) {
            // The next regular poll reports the drain shortly afterwards.
            return;
        }
    }

    /** Returns false if the poll must be sent alone. */
    private boolean pollShared(SharedPolls shared, long pollNumber) throws InterruptedException {
        // A busy TaskTracker would make the others poll again for each job, and must not risk its lease on their
        // request.
        boolean isIdle = wasIdle && executions.isEmpty() && !owner.isDraining();
        wasIdle = false;
        if (!isIdle) {
            return false;
        }
        SharedPolls.Poll poll = new SharedPolls.Poll(api, body(pollNumber, false));
        if (!shared.send(poll)) {
            return false;
        }
        handleResponse(poll.response, poll.sentAt);
        return true;
    }

    /** Returns whether the TaskTracker has left. */
    private boolean pollAlone(long pollNumber) throws InterruptedException {
        boolean[] isFinalPoll = new boolean[1];
        ApiClient.Request poll = request("/v1/poll", () -> {
            if (attemptEnded.getCount() == 0) {
                attemptEnded = new CountDownLatch(1);
            }
            isFinalPoll[0] = owner.isDraining() && executions.isEmpty();
            return Json.write(body(pollNumber, isFinalPoll[0]));
        });
        Runnable heartbeat = heartbeatsFor(pollNumber);
        poll.onSlowDownload = () -> {
            downloadingUntil = MonotonicClock.deadlineAfter(DOWNLOAD_SILENCE_MAX);
            heartbeat.run();
        };
        Map<String, Object> response = retries.send(poll, () -> attemptEnded.countDown());
        if (!isFinalPoll[0]) {
            handleResponse(response, poll.sentAt);
        }
        return isFinalPoll[0];
    }

    static ApiClient.Request request(String path, Supplier<String> body) {
        return new ApiClient.Request(
                "POST", path, null, body, READ_TIMEOUT, MonotonicClock.deadlineAfter(Duration.ofDays(36_500)));
    }

    /** Renews the lease while the response to a poll is downloading, unless a heartbeat is in flight or was rejected. */
    private Runnable heartbeatsFor(long pollNumber) {
        AtomicBoolean isPaused = new AtomicBoolean();
        return () -> {
            if (!isPaused.getAndSet(true)) {
                Threads.start("raftsman-heartbeat", () -> isPaused.set(!sendHeartbeat(body(pollNumber, false))));
            }
        };
    }

    /** Returns whether another heartbeat can succeed. */
    private boolean sendHeartbeat(Map<String, Object> body) {
        body.put("heartbeat_only", true);
        ApiClient.Request request =
                ApiClient.postRequest("/v1/poll", null, Json.write(body), MonotonicClock.deadlineAfter(READ_TIMEOUT));
        try {
            Map<String, Object> response = api.sendForJson(request);
            renewLease(response, request.sentAt);
            stopExecutions(response);
            return true;
        } catch (RaftsmanException e) {
            // The session may have ended. The next poll reports any lasting problem.
            return PollRetries.isOutage(e) || e.isForeign();
        }
    }

    private Map<String, Object> body(long pollNumber, boolean isFinalPoll) {
        Map<String, Object> body = new LinkedHashMap<>(sessionFields);
        body.put("poll_number", pollNumber);
        body.put("capacity", owner.concurrency());
        body.put("kinds", owner.kinds());
        body.put("labels", owner.labels());
        owner.traits().forEach(trait -> body.put(trait, true));
        if (!owner.secretKinds().isEmpty()) {
            body.put("secret_kinds", owner.secretKinds());
        }
        if (!owner.failureHandlerKinds().isEmpty()) {
            body.put("failure_handler_kinds", owner.failureHandlerKinds());
        }
        body.put("running", executions.runningTokens());
        body.put("owed", executions.unacknowledgedTokens());
        body.put("draining", owner.isDraining());
        body.put("leave", isFinalPoll);
        if (hasOldLeader) {
            body.put("full", true);
        }
        if (!hasResponse) {
            body.put("no_wait", true);
        }
        List<Map<String, Object>> samples = executions.samplesForPoll(isFinalPoll);
        if (!samples.isEmpty()) {
            body.put("samples", samples);
        }
        return body;
    }

    private void handleResponse(Map<String, Object> response, long sentAt) throws InterruptedException {
        renewLease(response, sentAt);
        Map<String, Object> limits = Json.object(response, "limits");
        Map<String, Object> drain = Json.object(response, "drain");
        originBytesMax = (int) Json.number(limits, "error_origin_bytes_max", ORIGIN_BYTES_MAX);
        resultLinesBytesMax = (int) Json.number(limits, "result_lines_bytes_max", 0);
        progressMessageBytesMax = (int) Json.number(limits, "progress_message_bytes_max", 0);
        noteLeaderLevel(Json.number(limits, "leader_level", 0));
        executions.acknowledgeSamples(response);
        isDrainedByOperator = Boolean.TRUE.equals(drain.get("draining"));
        logBytesMax = (int) Json.number(limits, "biz_log_bytes_max", 64 << 10);
        hasResponse = true;
        owner.onResponse();
        List<String> jobs = startJobs(response);
        wasIdle = jobs.isEmpty();
        stopExecutions(response);
        if (Boolean.TRUE.equals(drain.get("leave"))) {
            owner.drainAndLeave(Json.text(drain, "reason", ""));
        }
        // Pause to avoid a busy loop if the server keeps sending the same jobs.
        if (!jobs.isEmpty() && jobs.equals(previousJobs)) {
            Thread.sleep(STALE_RESPONSE_DELAY_MS);
        }
        previousJobs = jobs;
    }

    private void noteLeaderLevel(long level) {
        boolean isOld = level < OldServers.LEADER_LEVEL_MIN;
        if (isOld && !hasOldLeader) {
            LOG.error(OldServers.OLD_LEADER, null);
        }
        hasOldLeader = isOld;
    }

    /** Returns whether the response to a result may carry jobs. */
    boolean acceptsJobs() {
        return hasResponse && !isCutOff() && !owner.isDraining() && !isDrainedByOperator && !hasOldLeader;
    }

    /** Starts the new jobs in the response to a poll or a result. Returns the execution ids of all its jobs. */
    List<String> startJobs(Map<String, Object> response) {
        List<String> tokens = new ArrayList<>();
        // After the lease has expired, the cluster may have given these jobs to another TaskTracker.
        boolean hasLease = !isCutOff() && !api.pool().isClosed();
        for (Map<String, Object> job : Json.objects(response, "jobs")) {
            tokens.add(Json.text(job, "execution", ""));
            if (hasLease) {
                owner.start(job, logBytesMax);
            }
        }
        return tokens;
    }

    /** Does nothing if a request that was sent later has already renewed the lease. */
    private synchronized void renewLease(Map<String, Object> response, long sentAt) {
        if (sentAt - leaseStart < 0) {
            return;
        }
        Duration stopAfter = Json.duration(response, "stop_working_after");
        if (stopAfter != null) {
            stopWorkingAfter = stopAfter;
        }
        leaseStart = sentAt;
        leaseDeadline = sentAt + stopWorkingAfter.toNanos();
    }

    private void stopExecutions(Map<String, Object> response) {
        Duration grace = Json.duration(Json.object(response, "limits"), "terminate_grace");
        if (grace != null) {
            terminateGrace = grace;
        }
        for (Map<String, Object> stop : Json.objects(response, "stop")) {
            Duration stopGrace = Json.duration(stop, "grace");
            owner.stop(
                    Json.text(stop, "execution", ""),
                    Json.text(stop, "reason", "stop requested by the cluster"),
                    stopGrace != null ? stopGrace : grace);
        }
    }
}
