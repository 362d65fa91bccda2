package com.github.ltsopensource.spring;

import com.github.ltsopensource.core.properties.TaskTrackerProperties;
import com.github.ltsopensource.tasktracker.runner.JobRunner;
import com.github.ltsopensource.tasktracker.runner.RunnerFactory;

/**
 * A Spring factory bean for a TaskTracker whose runners come from
 * {@code <lookup-method name="createJobRunner" bean="...">}.
 */
public abstract class TaskTrackerXmlFactoryBean extends TaskTrackerFactoryBean {
    @Override
    RunnerFactory runners(TaskTrackerProperties properties) {
        return this::createJobRunner;
    }

    /** Returns the runner for one execution. */
    protected abstract JobRunner createJobRunner();
}
