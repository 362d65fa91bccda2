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
import io.github.raftsman.JobState;
import io.github.raftsman.NotFoundException;
import io.github.raftsman.OnConflict;
import io.github.raftsman.Outcome;
import io.github.raftsman.RaftsmanException;
import io.github.raftsman.SubmittedJob;
import io.github.raftsman.UnavailableException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;

/** What a JobClient of LTS does with the cluster. */
public final class ClusterClient implements AutoCloseable {
    private static final Logger LOGGER = LoggerFactory.getLogger(com.github.ltsopensource.jobclient.JobClient.class);

    private final NodeSettings settings;
    private final JobClient client;
    private final KnownJobs known;
    private final NodeWatch watch;
    private final CountDownLatch closed = new CountDownLatch(1);

    public ClusterClient(NodeSettings settings, JobCompletedHandler handler) {
        this.settings = settings;
        String identity = settings.identity != null ? settings.identity : Identities.random("JC");
        this.client = connect(settings, identity, settings.patience);
        this.known = new KnownJobs(() -> client);
        this.watch = NodeWatch.start(client, NodeType.JOB_CLIENT, settings, identity);
        if (handler != null) {
            client.listen(settings.nodeGroup, feedback -> handler.onComplete(Collections.singletonList(result(feedback))));
        }
    }

    /** A client of the SDK with these settings. */
    static JobClient connect(NodeSettings settings, String identity, Duration patience) {
        JobClient.Builder builder = JobClient.builder().access(settings.access()).identity(identity);
        return patience == null ? builder.build() : builder.patience(patience).build();
    }

    /** Another client of the same cluster, which gives up sooner. */
    JobClient impatient(Duration patience) {
        boolean isLess = settings.patience != null && settings.patience.compareTo(patience) < 0;
        return connect(settings, client.identity(), isLess ? settings.patience : patience);
    }

    private JobResult result(Feedback feedback) {
        JobResult result = new JobResult();
        result.setJob(JobFields.told(
                feedback.taskId(), feedback.nodeGroup(), known.params(feedback.jobId(), feedback.params()), feedback.plannedTime()));
        result.setSuccess(feedback.isSuccess());
        String said = feedback.isSuccess() ? feedback.resultText() : feedback.error();
        result.setMsg(said.isEmpty() ? null : said);
        result.setTime(feedback.endTime().toEpochMilli());
        result.setExeSeqId(String.valueOf(feedback.plannedTime().toEpochMilli()));
        return result;
    }

    /** Submits jobs, and says which of them failed. */
    public Response submit(List<Job> jobs) {
        return submit(client, new SavedJobs.Submit(UUID.randomUUID().toString(), System.currentTimeMillis(), jobs)).response;
    }

    Answer submit(JobClient by, SavedJobs.Submit submit) {
        Answer answer = new Answer();
        try {
            List<SubmittedJob> answers = send(by, submit);
            answer.response.setSuccess(true);
            for (int i = 0; i < answers.size(); i++) {
                if (answers.get(i).refusal() != null) {
                    answer.add(submit.jobs.get(i), answers.get(i).refusal());
                }
            }
        } catch (RaftsmanException e) {
            for (Job job : submit.jobs) {
                answer.add(job, e);
            }
            // Nothing was answered, so the same request can be made again.
            answer.isUnsure = true;
        }
        return answer;
    }

    /** What became of a submit. */
    static final class Answer {
        final Response response = new Response();
        /** Whether what failed may have been done all the same: then the whole request has to be repeated as it was. */
        boolean isUnsure;
        /** Whether the cluster responded with BUSY, which may concern only one node group. */
        boolean isBusy;

        private void add(Job job, RaftsmanException failure) {
            LOGGER.warn("job {} was not submitted: {}", job.getTaskId(), failure.getMessage());
            response.setSuccess(false);
            response.addFailedJob(job);
            isUnsure |= failure.maybeDone();
            isBusy |= failure.reason().equals("BUSY");
            if (!passes()) {
                response.setMsg(failure.getMessage());
                response.setCode(code(failure));
            }
        }

        /** Whether it may go well later. */
        boolean passes() {
            return ResponseCode.JOB_TRACKER_NOT_FOUND.equals(response.getCode());
        }
    }

    private List<SubmittedJob> send(JobClient by, SavedJobs.Submit submit) {
        List<Job> jobs = submit.jobs;
        List<io.github.raftsman.Job> submitted = new ArrayList<>();
        for (Job job : jobs) {
            submitted.add(JobFields.toSubmit(job, submit.at, settings));
        }
        List<SubmittedJob> answers = by.submitAll(submitted, submit.requestId);
        for (int i = 0; i < answers.size(); i++) {
            if (answers.get(i).outcome() == Outcome.EXISTS && runsAgain(by, jobs.get(i), answers.get(i))) {
                by.submitAll(Collections.singletonList(submitted.get(i).onConflict(OnConflict.REPLACE)), submit.requestId + "-again" + i);
            }
        }
        return answers;
    }

    /** In LTS a job that runs once and is submitted while it executes runs again afterwards. */
    private static boolean runsAgain(JobClient by, Job job, SubmittedJob live) {
        JobType type = JobFields.type(job);
        boolean isOnce = type == JobType.REAL_TIME || type == JobType.TRIGGER_TIME;
        boolean isIgnored = Boolean.parseBoolean(job.getParam("__LTS_ignoreAddOnExecuting"));
        try {
            return isOnce && !isIgnored && by.job(live.jobId()).status().state() == JobState.EXECUTING;
        } catch (NotFoundException e) {
            return false; // Somebody has deleted it meanwhile.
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
            response.setMsg(response.isSuccess() ? null : "there is no such job, it has ended, or it runs once and executes");
        } catch (RaftsmanException e) {
            response.setMsg(e.getMessage());
            response.setCode(code(e));
        }
        return response;
    }

    /** Waits until it is closed. */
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
