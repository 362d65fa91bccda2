package com.github.ltsopensource.jobclient;

import com.github.ltsopensource.core.AppContext;
import com.github.ltsopensource.core.cluster.AbstractClientNode;
import com.github.ltsopensource.core.domain.Job;
import com.github.ltsopensource.core.exception.JobSubmitException;
import com.github.ltsopensource.jobclient.domain.JobClientAppContext;
import com.github.ltsopensource.jobclient.domain.JobClientNode;
import com.github.ltsopensource.jobclient.domain.Response;
import com.github.ltsopensource.jobclient.support.JobCompletedHandler;
import io.github.raftsman.lts.ClusterClient;
import java.util.Collections;
import java.util.List;

/** Submits and cancels jobs, and receives their results. */
public class JobClient<T extends JobClientNode, Context extends AppContext> extends AbstractClientNode<JobClientNode, JobClientAppContext> {
    private volatile ClusterClient cluster;
    private JobCompletedHandler jobCompletedHandler;

    @Override
    protected void begin() {
        cluster = new ClusterClient(settings, jobCompletedHandler);
    }

    @Override
    protected void join() throws InterruptedException {
        cluster.join();
    }

    @Override
    protected void end() {
        cluster.close();
    }

    /**
     * Submits a job.
     *
     * @param job the job to submit
     * @return the response, which is also successful if an active job with the same task id was left unchanged
     * @throws JobSubmitException if a field is invalid or the client has not been started
     */
    public Response submitJob(Job job) throws JobSubmitException {
        return submitJob(Collections.singletonList(job));
    }

    /**
     * Submits several jobs.
     *
     * @param jobs at least one job
     * @return the response, which lists any jobs that failed
     * @throws JobSubmitException if a field is invalid or the client has not been started; no job is submitted in that
     *     case
     */
    public Response submitJob(List<Job> jobs) throws JobSubmitException {
        check(jobs);
        return cluster().submit(jobs);
    }

    void check(List<Job> jobs) {
        cluster();
        if (jobs == null || jobs.isEmpty()) {
            throw new JobSubmitException("the list of jobs to submit is null or empty");
        }
        for (Job job : jobs) {
            if (job == null) {
                throw new JobSubmitException("the list of jobs to submit contains null");
            }
            job.checkField();
        }
    }

    ClusterClient cluster() {
        if (!started.get() || cluster == null) {
            throw new JobSubmitException("the JobClient is not started: call start()");
        }
        return cluster;
    }

    /**
     * Cancels a job. A run that is already executing is allowed to finish.
     *
     * @param taskId the job's task id
     * @param taskTrackerNodeGroup the job's node group
     * @return the response, which is unsuccessful if there is no active job or if a one-time job is already executing
     */
    public Response cancelJob(String taskId, String taskTrackerNodeGroup) {
        return cluster().cancel(taskId, taskTrackerNodeGroup);
    }

    /** Sets the handler for the results of jobs submitted with {@link Job#setNeedFeedback}. */
    public void setJobCompletedHandler(JobCompletedHandler jobCompletedHandler) {
        this.jobCompletedHandler = jobCompletedHandler;
        if (cluster != null) {
            cluster.handler(jobCompletedHandler);
        }
    }
}
