package com.github.ltsopensource.jobclient.domain;

import com.github.ltsopensource.core.domain.Job;
import com.github.ltsopensource.core.json.JSON;
import java.io.Serializable;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;

/** The result of a submit or cancel request. */
public class Response implements Serializable {
    private static final long serialVersionUID = 1L;

    private boolean success;
    private String msg;
    private String code;
    private List<Job> failedJobs;

    public boolean isSuccess() {
        return success;
    }

    public void setSuccess(boolean success) {
        this.success = success;
    }

    public String getMsg() {
        return msg;
    }

    public void setMsg(String msg) {
        this.msg = msg;
    }

    public String getCode() {
        return code;
    }

    public void setCode(String code) {
        this.code = code;
    }

    public List<Job> getFailedJobs() {
        return failedJobs;
    }

    public void setFailedJobs(List<Job> failedJobs) {
        this.failedJobs = failedJobs;
    }

    public void addFailedJobs(List<Job> jobs) {
        if (failedJobs == null) {
            failedJobs = new ArrayList<>();
        }
        failedJobs.addAll(jobs);
    }

    public void addFailedJob(Job job) {
        addFailedJobs(Collections.singletonList(job));
    }

    @Override
    public String toString() {
        return JSON.toJSONString(this);
    }
}
