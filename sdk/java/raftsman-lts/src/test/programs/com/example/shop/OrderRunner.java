package com.example.shop;

import com.github.ltsopensource.core.domain.Action;
import com.github.ltsopensource.core.domain.Job;
import com.github.ltsopensource.tasktracker.Result;
import com.github.ltsopensource.tasktracker.logger.BizLogger;
import com.github.ltsopensource.tasktracker.runner.JobContext;
import com.github.ltsopensource.tasktracker.runner.JobExtInfo;
import com.github.ltsopensource.tasktracker.runner.JobRunner;
import com.github.ltsopensource.tasktracker.runner.LtsLoggerFactory;

/** A runner whose behavior is selected by the job parameter {@code does}. */
public class OrderRunner implements JobRunner {
    @Override
    public Result run(JobContext jobContext) throws Throwable {
        BizLogger bizLogger = LtsLoggerFactory.getBizLogger();
        Job job = jobContext.getJob();
        JobExtInfo info = jobContext.getJobExtInfo();
        Shop.print("RAN " + job.getTaskId() + " seq=" + info.getSeqId() + " " + info.getJobType() + " retry=" + info.isRetry()
                + " retries=" + info.getRetryTimes() + " repeated=" + info.getRepeatedCount() + " job=" + job);
        bizLogger.info("order " + job.getTaskId());
        String does = job.getParam("does");
        if (does == null) {
            return new Result(Action.EXECUTE_SUCCESS, "done " + job.getTaskId());
        } else if (does.equals("nothing")) {
            return null;
        } else if (does.equals("no-action")) {
            return new Result();
        } else if (does.equals("fail")) {
            return new Result(Action.EXECUTE_FAILED, "sold out");
        } else if (does.equals("later")) {
            return new Result(Action.EXECUTE_LATER, "not yet");
        } else if (does.equals("later-once")) {
            return new Result(info.isRetry() ? Action.EXECUTE_SUCCESS : Action.EXECUTE_LATER, "retry " + info.getRetryTimes());
        } else if (does.startsWith("sleep-")) {
            Thread.sleep(Long.parseLong(does.substring(6)));
            return new Result(Action.EXECUTE_SUCCESS, "slept");
        }
        throw new IllegalStateException("broken: " + does);
    }
}
