package com.github.ltsopensource.core.domain;

import com.github.ltsopensource.core.json.JSON;
import java.io.Serializable;

/** The result of one run, as delivered to a JobClient. */
public class JobResult implements Serializable {
    private static final long serialVersionUID = 1L;

    private Job job;
    private boolean success;
    private String msg;
    private Long time;
    private String exeSeqId;

    public Job getJob() {
        return job;
    }

    public void setJob(Job job) {
        this.job = job;
    }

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

    public Long getTime() {
        return time;
    }

    public void setTime(Long time) {
        this.time = time;
    }

    public String getExeSeqId() {
        return exeSeqId;
    }

    public void setExeSeqId(String exeSeqId) {
        this.exeSeqId = exeSeqId;
    }

    @Override
    public String toString() {
        return JSON.toJSONString(this);
    }
}
