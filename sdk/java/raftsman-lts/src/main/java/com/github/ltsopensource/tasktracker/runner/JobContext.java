package com.github.ltsopensource.tasktracker.runner;

import com.github.ltsopensource.core.domain.Job;
import com.github.ltsopensource.core.json.JSON;
import com.github.ltsopensource.tasktracker.logger.BizLogger;

/** The job, execution details and logger that a runner receives. */
public class JobContext {
    private Job job;
    private JobExtInfo jobExtInfo;
    private BizLogger bizLogger;

    public Job getJob() {
        return job;
    }

    public void setJob(Job job) {
        this.job = job;
    }

    public JobExtInfo getJobExtInfo() {
        return jobExtInfo;
    }

    public void setJobExtInfo(JobExtInfo jobExtInfo) {
        this.jobExtInfo = jobExtInfo;
    }

    public BizLogger getBizLogger() {
        return bizLogger;
    }

    public void setBizLogger(BizLogger bizLogger) {
        this.bizLogger = bizLogger;
    }

    @Override
    public String toString() {
        return JSON.toJSONString(this);
    }
}
