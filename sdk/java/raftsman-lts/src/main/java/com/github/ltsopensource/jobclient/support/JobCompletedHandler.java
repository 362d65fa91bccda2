package com.github.ltsopensource.jobclient.support;

import com.github.ltsopensource.core.domain.JobResult;
import java.util.List;

/** Receives the results of jobs that requested feedback. */
public interface JobCompletedHandler {
    /**
     * Called when runs have finished. If it throws, the results are redelivered later.
     *
     * @param jobResults at least one result
     */
    void onComplete(List<JobResult> jobResults);
}
