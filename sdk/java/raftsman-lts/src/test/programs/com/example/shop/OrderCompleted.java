package com.example.shop;

import com.github.ltsopensource.core.commons.utils.CollectionUtils;
import com.github.ltsopensource.core.domain.JobResult;
import com.github.ltsopensource.jobclient.support.JobCompletedHandler;
import java.util.List;

/** Prints the feedback that the shop receives. */
public class OrderCompleted implements JobCompletedHandler {
    @Override
    public void onComplete(List<JobResult> jobResults) {
        if (CollectionUtils.isNotEmpty(jobResults)) {
            for (JobResult result : jobResults) {
                String message = String.valueOf(result.getMsg()).replace("\r", "").replace("\n", "|").replace("\t", "");
                Shop.print("HEARD " + result.getJob().getTaskId() + " seq=" + result.getExeSeqId() + " " + result.isSuccess()
                        + " timed=" + (result.getTime() != null) + " job=" + result.getJob() + " msg=" + message);
            }
        }
    }
}
