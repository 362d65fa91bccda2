package com.github.ltsopensource.tasktracker.runner;

import com.github.ltsopensource.tasktracker.Result;

/** Executes jobs. */
public interface JobRunner {
    /**
     * Executes a job once.
     *
     * @param jobContext the job and its execution details
     * @return the outcome; null means success
     * @throws Throwable on an unexpected error, which is reported with its stack trace as
     *     {@link com.github.ltsopensource.core.domain.Action#EXECUTE_EXCEPTION}
     */
    Result run(JobContext jobContext) throws Throwable;
}
