package com.github.ltsopensource.tasktracker;

import com.github.ltsopensource.core.cluster.AbstractNodeBuilder;
import com.github.ltsopensource.core.properties.TaskTrackerProperties;
import com.github.ltsopensource.tasktracker.runner.JobRunner;
import io.github.raftsman.lts.PropertiesFiles;

/** Builds a TaskTracker from properties files. */
public class TaskTrackerBuilder extends AbstractNodeBuilder<TaskTracker, TaskTrackerBuilder> {
    @Override
    protected TaskTracker build0() {
        return buildByProperties(PropertiesFiles.taskTracker(locations));
    }

    /** Builds a TaskTracker from settings that the application has loaded itself. */
    public static TaskTracker buildByProperties(TaskTrackerProperties properties) {
        TaskTracker taskTracker = new TaskTracker();
        PropertiesFiles.apply(properties, taskTracker);
        taskTracker.setNodeGroup(properties.getNodeGroup());
        taskTracker.setDataPath(properties.getDataPath());
        taskTracker.setBizLoggerLevel(properties.getBizLoggerLevel());
        if (properties.getWorkThreads() > 0) {
            taskTracker.setWorkThreads(properties.getWorkThreads());
        }
        if (properties.getJobRunnerClass() != null) {
            taskTracker.setJobRunnerClass(properties.getJobRunnerClass().asSubclass(JobRunner.class));
        }
        return taskTracker;
    }
}
