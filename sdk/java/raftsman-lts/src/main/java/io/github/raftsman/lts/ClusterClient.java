package io.github.raftsman.lts;

import com.github.ltsopensource.core.cluster.NodeType;
import com.github.ltsopensource.core.domain.Job;
import com.github.ltsopensource.core.domain.JobResult;
import com.github.ltsopensource.core.domain.JobType;
import com.github.ltsopensource.core.logger.Logger;
import com.github.ltsopensource.core.logger.LoggerFactory;
import com.github.ltsopensource.jobclient.domain.Response;
import com.github.ltsopensource.jobclient.domain.ResponseCode;
import com.github.ltsopensource.jobclient.support.JobCompletedHandler;
import io.github.raftsman.Feedback;
import io.github.raftsman.InvalidRequestException;
import io.github.raftsman.JobClient;
import io.github.raftsman.NotFoundException;
import io.github.raftsman.Outcome;
import io.github.raftsman.RaftsmanException;
import io.github.raftsman.SubmittedJob;
import io.github.raftsman.UnavailableException;
import io.github.raftsman.internal.OrderedIds;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CountDownLatch;

/** Implements LTS's JobClient on top of the Raftsman SDK. Internal; not an API for applications. */
public final class ClusterClient implements AutoCloseable {
    private static final Logger LOGGER = LoggerFactory.getLogger(com.github.ltsopensource.jobclient.JobClient.class);

    private final NodeSettings settings;
    private final JobClient client;
    private final JobMetadataCache metadata;
    private final NodeWatch watch;
    private final CountDownLatch closed = new CountDownLatch(1);
    private volatile JobCompletedHandler handler;
    private boolean isListening;

    public ClusterClient(NodeSettings settings, JobCompletedHandler handler) {
        this.settings = settings;
        String identity = settings.identity != null ? settings.identity : Identities.random("JC");
        this.client = connect(settings, identity, settings.requestTimeout());
        this.metadata = new JobMetadataCache(() -> client);
        this.watch = NodeWatch.start(client, NodeType.JOB_CLIENT, settings, identity);
        handler(handler);
    }

    /** Sets the feedback handler. A candidate for master listens even without one, because the cluster lists only listeners. */
    public synchronized void handler(JobCompletedHandler handler) {
        this.handler = handler;
        if (!isListening && closed.getCount() > 0 && (handler != null || !settings.masterListeners.isEmpty())) {
            isListening = true;
            client.listen(settings.nodeGroup, this::handle);
        }
    }

    private void handle(Feedback feedback) {
        JobCompletedHandler current = handler;
        if (current == null) {
            throw new IllegalStateException("the JobClient has no handler for this feedback: call setJobCompletedHandler");
        }
        current.onComplete(new ArrayList<>(Collections.singletonList(result(feedback))));
    }

    /** Creates an SDK client. A null timeout selects the SDK's default. */
    static JobClient connect(NodeSettings settings, String identity, Duration requestTimeout) {
        JobClient.Builder builder = JobClient.builder().access(settings.access()).identity(identity);
        return requestTimeout == null ? builder.build() : builder.requestTimeout(requestTimeout).build();
    }

    /** Creates another client for the same cluster whose request timeout is at most the given one. */
    JobClient withTimeoutAtMost(Duration requestTimeout) {
        boolean isShorter = settings.requestTimeout() != null && settings.requestTimeout().compareTo(requestTimeout) < 0;
        return connect(settings, client.identity(), isShorter ? settings.requestTimeout() : requestTimeout);
    }

    private JobResult result(Feedback feedback) {
        JobResult result = new JobResult();
        result.setJob(JobFields.toLtsJob(
                feedback.taskId(), feedback.nodeGroup(), metadata.params(feedback.jobId(), feedback.params()), feedback.plannedTime()));
        result.setSuccess(feedback.isSuccess());
        String message = feedback.isSuccess() ? feedback.resultText() : feedback.error();
        result.setMsg(message.isEmpty() ? null : message);
        result.setTime(feedback.endTime().toEpochMilli());
        result.setExeSeqId(String.valueOf(feedback.plannedTime().toEpochMilli()));
        return result;
    }

    /** Submits jobs and returns a response that lists the failed ones. */
    public Response submit(List<Job> jobs) {
        return submit(client, new SavedJobs.Submit(OrderedIds.next(), System.currentTimeMillis(), jobs), new Backlog()).response;
    }

    /** The jobs created for submits that have waited on disk together. */
    static final class Backlog {
        private final Set<String> jobIds = new HashSet<>();
        /** The id of the latest job for each node group and task id. */
        private final Map<List<String>, String> latestJobIds = new HashMap<>();

        private void add(Job job, String jobId) {
            jobIds.add(jobId);
            latestJobIds.put(key(job), jobId);
        }

        /** Returns whether an earlier submit was still waiting with the same work. Its job may have ended by now. */
        private boolean isDuplicate(JobClient sdkClient, Job job, long submitTime) {
            String jobId = job.isReplaceOnExist() || JobFields.type(job) != JobType.REAL_TIME ? null : latestJobIds.get(key(job));
            TaskHolder holder = jobId == null ? null : holder(sdkClient, jobId);
            return holder != null && holder.wasCreatedAfter(submitTime) && holder.hasParamsOf(job);
        }

        private static List<String> key(Job job) {
            return Arrays.asList(job.getTaskTrackerNodeGroup(), job.getTaskId());
        }
    }

    SubmitResult submit(JobClient sdkClient, SavedJobs.Submit submit, Backlog backlog) {
        SubmitResult result = new SubmitResult();
        try {
            List<SubmittedJob> results = send(sdkClient, submit, backlog);
            result.response.setSuccess(true);
            for (int i = 0; i < results.size(); i++) {
                if (results.get(i).rejection() != null) {
                    result.add(submit.jobs.get(i), results.get(i).rejection());
                }
            }
        } catch (RaftsmanException e) {
            for (Job job : submit.jobs) {
                result.add(job, e);
            }
            // The request failed as a whole, so it must be retried unchanged.
            result.isOutcomeUnknown = true;
        }
        return result;
    }

    /** The result of one submit request. */
    static final class SubmitResult {
        final Response response = new Response();
        /**
         * Whether the failed jobs may have been accepted anyway. If so, the whole request must be retried unchanged.
         */
        boolean isOutcomeUnknown;
        /** Whether the cluster responded with BUSY, which may concern only one node group. */
        boolean isBusy;
        /** Whether a proxy responded or the token was invalid, so that the cluster has not checked the jobs. */
        boolean isUndelivered;

        private void add(Job job, RaftsmanException failure) {
            LOGGER.warn("job {} was not submitted: {}", job.getTaskId(), failure.getMessage());
            response.setSuccess(false);
            response.addFailedJob(job);
            isOutcomeUnknown |= failure.maybeDone();
            isBusy |= failure.reason().equals("BUSY");
            // A request that is too large for a proxy would block the later ones forever.
            isUndelivered |= failure.reason().matches("HTTP_(?!413).*|UNAUTHENTICATED");
            if (!isTransient()) {
                response.setMsg(failure.getMessage());
                response.setCode(code(failure));
            }
        }

        /** Returns whether the failure is transient, so that a later retry can succeed. */
        boolean isTransient() {
            return ResponseCode.JOB_TRACKER_NOT_FOUND.equals(response.getCode());
        }
    }

    private List<SubmittedJob> send(JobClient sdkClient, SavedJobs.Submit submit, Backlog backlog) {
        List<Job> jobs = submit.jobs;
        // Only a whole request can be left out, because a retry must have the same body.
        if (jobs.stream().allMatch(job -> backlog.isDuplicate(sdkClient, job, submit.submitTime))) {
            return Collections.emptyList();
        }
        List<io.github.raftsman.Job> submitted = new ArrayList<>();
        for (Job job : jobs) {
            submitted.add(JobFields.toRaftsmanJob(job, submit.submitTime, settings));
        }
        List<SubmittedJob> results = new ArrayList<>(sdkClient.submitAll(submitted, submit.requestId));
        Set<String> batchJobIds = new HashSet<>();
        for (int i = 0; i < results.size(); i++) {
            SubmittedJob result = results.get(i);
            // A second copy in one batch is a duplicate, even if the first has started by now.
            if (result.rejection() != null || !batchJobIds.add(result.jobId())) {
                continue;
            }
            if (result.outcome() != Outcome.EXISTS) {
                backlog.add(jobs.get(i), result.jobId());
                continue;
            }
            TaskHolder holder = holder(sdkClient, result.jobId());
            // A saved job may have started before this submit, if only its response was lost.
            if (holder == null || (backlog.jobIds.contains(result.jobId()) && holder.wasCreatedAfter(submit.submitTime))) {
                continue;
            }
            io.github.raftsman.Job again = holder.resubmission(jobs.get(i), submitted.get(i), submit.submitTime);
            if (again != null) {
                results.set(i, resubmit(sdkClient, again, submit.requestId + "-again" + i, result));
            }
        }
        return results;
    }

    /** Returns null if the job was deleted in the meantime. */
    private static TaskHolder holder(JobClient sdkClient, String jobId) {
        try {
            return new TaskHolder(sdkClient.job(jobId).status());
        } catch (NotFoundException e) {
            return null;
        }
    }

    private static SubmittedJob resubmit(JobClient sdkClient, io.github.raftsman.Job job, String requestId, SubmittedJob existing) {
        try {
            return sdkClient.submitAll(Collections.singletonList(job), requestId).get(0);
        } catch (RaftsmanException e) {
            if (e.reason().equals("IDEMPOTENCY_MISMATCH")) {
                return existing; // An earlier attempt has resubmitted the job, when the holder was in another state.
            }
            throw e;
        }
    }

    private static String code(RaftsmanException e) {
        if (e instanceof InvalidRequestException) {
            return ResponseCode.REQUEST_FILED_CHECK_ERROR;
        }
        return e instanceof UnavailableException ? ResponseCode.JOB_TRACKER_NOT_FOUND : ResponseCode.SYSTEM_ERROR;
    }

    /** Cancels a job. */
    public Response cancel(String taskId, String nodeGroup) {
        Response response = new Response();
        try {
            response.setSuccess(Cancellation.cancel(client, taskId, nodeGroup));
            response.setMsg(response.isSuccess() ? null : "the job does not exist, has finished, or is a one-time job that is already executing");
        } catch (RaftsmanException e) {
            response.setMsg(e.getMessage());
            response.setCode(code(e));
        }
        return response;
    }

    /** Blocks until the client is closed. */
    public void join() throws InterruptedException {
        closed.await();
    }

    @Override
    public void close() {
        closed.countDown();
        if (watch != null) {
            watch.close();
        }
        client.close();
    }
}
