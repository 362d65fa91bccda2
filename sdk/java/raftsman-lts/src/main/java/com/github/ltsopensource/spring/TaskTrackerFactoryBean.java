package com.github.ltsopensource.spring;

import com.github.ltsopensource.core.constant.Level;
import com.github.ltsopensource.core.properties.TaskTrackerProperties;
import com.github.ltsopensource.tasktracker.TaskTracker;
import com.github.ltsopensource.tasktracker.TaskTrackerBuilder;
import com.github.ltsopensource.tasktracker.runner.RunnerFactory;
import io.github.raftsman.lts.PropertiesFiles;
import java.util.Locale;

/** The base of the TaskTracker factory beans. */
abstract class TaskTrackerFactoryBean extends NodeFactoryBean<TaskTracker, TaskTrackerProperties> {
    TaskTrackerFactoryBean() {
        super(new TaskTrackerProperties());
    }

    abstract RunnerFactory runners(TaskTrackerProperties properties) throws Exception;

    @Override
    TaskTracker build(TaskTrackerProperties properties) throws Exception {
        TaskTracker taskTracker = TaskTrackerBuilder.buildByProperties(properties);
        taskTracker.setRunnerFactory(runners(properties));
        return taskTracker;
    }

    @Override
    TaskTrackerProperties read(String... locations) {
        return PropertiesFiles.taskTracker(locations);
    }

    @Override
    public TaskTracker getObject() throws Exception {
        return super.getObject();
    }

    @Override
    public Class<?> getObjectType() {
        return TaskTracker.class;
    }

    public void setNodeGroup(String nodeGroup) {
        properties.setNodeGroup(nodeGroup);
    }

    public void setDataPath(String dataPath) {
        properties.setDataPath(dataPath);
    }

    public void setWorkThreads(int workThreads) {
        properties.setWorkThreads(workThreads);
    }

    public void setBizLoggerLevel(String bizLoggerLevel) {
        properties.setBizLoggerLevel(bizLoggerLevel == null || bizLoggerLevel.isEmpty() ? null : Level.valueOf(bizLoggerLevel.toUpperCase(Locale.ROOT)));
    }
}
