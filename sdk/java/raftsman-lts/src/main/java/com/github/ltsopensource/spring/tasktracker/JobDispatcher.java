package com.github.ltsopensource.spring.tasktracker;

import com.github.ltsopensource.core.domain.Job;
import com.github.ltsopensource.tasktracker.Result;
import com.github.ltsopensource.tasktracker.runner.JobContext;
import com.github.ltsopensource.tasktracker.runner.JobRunner;

/** Dispatches each job to the {@link JobRunnerItem} method whose shard value matches. */
public class JobDispatcher implements JobRunner {
    private String shardField = "taskId";

    @Override
    public Result run(JobContext jobContext) throws Throwable {
        Job job = jobContext.getJob();
        String value = shardField.equals("taskId") ? job.getTaskId() : job.getParam(shardField);
        JobRunner runner = JobRunnerHolder.getJobRunner(value);
        if (runner == null) {
            runner = JobRunnerHolder.getJobRunner(JobRunnerHolder.FALLBACK);
        }
        if (runner == null) {
            throw new JobDispatchException("no method has @JobRunnerItem(shardValue = \"" + value + "\") to match the job's " + shardField);
        }
        return runner.run(jobContext);
    }

    /** Sets the job parameter whose value selects the method. Default: the task id. */
    public void setShardField(String shardField) {
        if (shardField != null && !shardField.isEmpty()) {
            this.shardField = shardField;
        }
    }
}
