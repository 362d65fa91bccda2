package com.github.ltsopensource.jobclient;

import com.github.ltsopensource.core.domain.Job;
import com.github.ltsopensource.jobclient.domain.JobClientAppContext;
import com.github.ltsopensource.jobclient.domain.JobClientNode;
import com.github.ltsopensource.jobclient.domain.Response;
import io.github.raftsman.lts.SavedJobs;
import java.util.Collections;
import java.util.List;

/**
 * A JobClient with a FailStore: it saves jobs on disk while the cluster is unreachable or busy, and submits them later.
 */
public class RetryJobClient extends JobClient<JobClientNode, JobClientAppContext> {
    private volatile SavedJobs saved;

    @Override
    protected void begin() {
        super.begin();
        saved = new SavedJobs(settings, cluster());
    }

    @Override
    protected void end() {
        saved.close();
        super.end();
    }

    @Override
    public Response submitJob(Job job) {
        return submitJob(Collections.singletonList(job));
    }

    /**
     * Submits several jobs.
     *
     * @param jobs at least one job
     * @return the response; if jobs were saved for later, it is successful and has the code
     *     {@link com.github.ltsopensource.jobclient.domain.ResponseCode#SUBMIT_FAILED_AND_SAVE_FOR_LATER}
     */
    @Override
    public Response submitJob(List<Job> jobs) {
        check(jobs);
        return saved.submit(jobs);
    }
}
