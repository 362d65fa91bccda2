package io.github.raftsman.lts;

import com.github.ltsopensource.core.cluster.NodeType;
import com.github.ltsopensource.core.domain.Job;
import com.github.ltsopensource.core.domain.JobResult;
import com.github.ltsopensource.jobclient.domain.Response;
import com.github.ltsopensource.jobclient.domain.ResponseCode;
import com.github.ltsopensource.jobclient.support.JobCompletedHandler;
import io.github.raftsman.Feedback;
import io.github.raftsman.InvalidRequestException;
import io.github.raftsman.JobClient;
import io.github.raftsman.RaftsmanException;
import io.github.raftsman.UnavailableException;
import io.github.raftsman.internal.OrderedIds;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CountDownLatch;

/** Implements LTS's JobClient on top of the Raftsman SDK. Internal; not an API for applications. */
public final class ClusterClient implements AutoCloseable {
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
        return submit(client, new SavedJobs.Submit(OrderedIds.next(), System.currentTimeMillis(), jobs)).response;
    }

    Submission submit(JobClient sdkClient, SavedJobs.Submit submit) {
        return Submission.attempt(sdkClient, submit, settings);
    }

    static String code(RaftsmanException e) {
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
