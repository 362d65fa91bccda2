package com.github.ltsopensource.core.domain;

import com.github.ltsopensource.core.exception.JobSubmitException;
import com.github.ltsopensource.core.json.JSON;
import java.io.Serializable;
import java.util.Date;
import java.util.HashMap;
import java.util.Map;

/** A job specification: its parameters, schedule and retry limit. */
public class Job implements Serializable {
    private static final long serialVersionUID = 1L;
    private static final int NAME_LENGTH_MAX = 64;
    private static final int CRON_LENGTH_MAX = 128;

    private String taskId;
    private Integer priority = 100;
    private String submitNodeGroup;
    private String taskTrackerNodeGroup;
    private Map<String, String> extParams;
    private boolean needFeedback;
    private int maxRetryTimes;
    private String cronExpression;
    private int repeatCount;
    private Long repeatInterval;
    private Long triggerTime;
    private boolean replaceOnExist;
    private boolean relyOnPrevCycle = true;

    /** Returns the submitter's name for the job. It is unique among the active jobs of a TaskTracker node group. */
    public String getTaskId() {
        return taskId;
    }

    public void setTaskId(String taskId) {
        this.taskId = taskId;
    }

    /** Returns the priority. Among due jobs, lower values run first. Default: 100. */
    public Integer getPriority() {
        return priority;
    }

    public void setPriority(Integer priority) {
        this.priority = priority;
    }

    /** Returns the JobClient node group that receives the feedback. Default: the submitting client's group. */
    public String getSubmitNodeGroup() {
        return submitNodeGroup;
    }

    public void setSubmitNodeGroup(String submitNodeGroup) {
        this.submitNodeGroup = submitNodeGroup;
    }

    /** Returns the TaskTracker node group that executes the job. */
    public String getTaskTrackerNodeGroup() {
        return taskTrackerNodeGroup;
    }

    public void setTaskTrackerNodeGroup(String taskTrackerNodeGroup) {
        this.taskTrackerNodeGroup = taskTrackerNodeGroup;
    }

    /** Returns whether a JobClient receives the result of each run. Default: false. */
    public boolean isNeedFeedback() {
        return needFeedback;
    }

    public void setNeedFeedback(boolean needFeedback) {
        this.needFeedback = needFeedback;
    }

    /** Returns the job's parameters, or null if none were set. */
    public Map<String, String> getExtParams() {
        return extParams;
    }

    public void setExtParams(Map<String, String> extParams) {
        this.extParams = extParams;
    }

    public String getParam(String key) {
        return extParams == null ? null : extParams.get(key);
    }

    public void setParam(String key, String value) {
        if (extParams == null) {
            extParams = new HashMap<>();
        }
        extParams.put(key, value);
    }

    /**
     * Returns the Quartz cron expression, or null. It uses the time zone of the submitting JVM and takes precedence
     * over the other schedule fields.
     */
    public String getCronExpression() {
        return cronExpression;
    }

    public void setCronExpression(String cronExpression) {
        this.cronExpression = cronExpression;
    }

    public boolean isCron() {
        return cronExpression != null && !cronExpression.isEmpty();
    }

    /** Returns whether the job has a valid repeat interval and repeat count. */
    public boolean isRepeatable() {
        return repeatInterval != null && repeatInterval > 0 && repeatCount >= -1 && repeatCount != 0;
    }

    public void setTriggerDate(Date triggerDate) {
        this.triggerTime = triggerDate == null ? null : triggerDate.getTime();
    }

    /** Returns the time of the only or first run in epoch milliseconds. Default: null, which means immediately. */
    public Long getTriggerTime() {
        return triggerTime;
    }

    public void setTriggerTime(Long triggerTime) {
        this.triggerTime = triggerTime;
    }

    /**
     * Returns whether the job replaces an active job with the same task id. If false, the default, the active job is
     * unchanged and the submit still succeeds.
     */
    public boolean isReplaceOnExist() {
        return replaceOnExist;
    }

    public void setReplaceOnExist(boolean replaceOnExist) {
        this.replaceOnExist = replaceOnExist;
    }

    /** Returns how many times a run is retried after EXECUTE_LATER or EXECUTE_EXCEPTION. Default: 0. */
    public int getMaxRetryTimes() {
        return maxRetryTimes;
    }

    public void setMaxRetryTimes(int maxRetryTimes) {
        this.maxRetryTimes = maxRetryTimes;
    }

    /** Returns the total number of runs of a repeating job, or -1 for no limit. Default: 0, which does not repeat. */
    public int getRepeatCount() {
        return repeatCount;
    }

    public void setRepeatCount(int repeatCount) {
        this.repeatCount = repeatCount;
    }

    /** Returns the interval between runs in milliseconds, or null if none was set. */
    public Long getRepeatInterval() {
        return repeatInterval;
    }

    public void setRepeatInterval(Long repeatInterval) {
        this.repeatInterval = repeatInterval;
    }

    /** Returns whether a run may start only after the previous run has finished. Default: true. */
    public boolean isRelyOnPrevCycle() {
        return relyOnPrevCycle;
    }

    public void setRelyOnPrevCycle(boolean relyOnPrevCycle) {
        this.relyOnPrevCycle = relyOnPrevCycle;
    }

    @Override
    public String toString() {
        return JSON.toJSONString(this);
    }

    /**
     * Validates the fields that can be checked locally. The cluster validates the rest.
     *
     * @throws JobSubmitException if a field is invalid; the message names the field
     */
    public void checkField() throws JobSubmitException {
        checkName("taskId", taskId);
        checkName("taskTrackerNodeGroup", taskTrackerNodeGroup);
        if (isCron()) {
            int fields = cronExpression.trim().split("\\s+").length;
            check(fields >= 6, "cronExpression has " + fields + " fields, not 6 or 7");
            check(cronExpression.length() <= CRON_LENGTH_MAX, "cronExpression has more than " + CRON_LENGTH_MAX + " characters");
        }
        check(maxRetryTimes >= 0, "maxRetryTimes is negative");
        check(repeatCount >= -1, "repeatCount is less than -1");
    }

    private void checkName(String field, String name) {
        check(name != null && !name.isEmpty(), field + " is empty");
        check(name.length() <= NAME_LENGTH_MAX, field + " has more than " + NAME_LENGTH_MAX + " characters");
    }

    private void check(boolean isValid, String problem) {
        if (!isValid) {
            throw new JobSubmitException(problem + ": " + this);
        }
    }
}
