package com.github.ltsopensource.spring.boot;

import com.github.ltsopensource.core.cluster.NodeType;
import com.github.ltsopensource.core.exception.ConfigPropertiesIllegalException;
import com.github.ltsopensource.core.properties.TaskTrackerProperties.DispatchRunner;
import com.github.ltsopensource.spring.boot.annotation.EnableTaskTracker;
import com.github.ltsopensource.spring.boot.annotation.JobRunner4TaskTracker;
import com.github.ltsopensource.spring.boot.properties.TaskTrackerProperties;
import com.github.ltsopensource.spring.tasktracker.JobDispatcher;
import com.github.ltsopensource.spring.tasktracker.JobRunnerHolder;
import com.github.ltsopensource.spring.tasktracker.LTS;
import com.github.ltsopensource.tasktracker.TaskTracker;
import com.github.ltsopensource.tasktracker.TaskTrackerBuilder;
import com.github.ltsopensource.tasktracker.runner.JobRunner;
import com.github.ltsopensource.tasktracker.runner.RunnerFactory;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBean;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.ApplicationContext;
import org.springframework.context.SmartLifecycle;
import org.springframework.context.annotation.Configuration;

/**
 * Runs a TaskTracker for applications with {@link EnableTaskTracker}. It starts after all beans are created and stops
 * before they are destroyed.
 */
@Configuration
@EnableConfigurationProperties(TaskTrackerProperties.class)
@ConditionalOnBean(annotation = EnableTaskTracker.class)
public class TaskTrackerAutoConfiguration implements SmartLifecycle {
    @Autowired private TaskTrackerProperties properties;
    @Autowired private ApplicationContext context;
    private volatile TaskTracker taskTracker;

    @Override
    public void start() {
        TaskTracker started = TaskTrackerBuilder.buildByProperties(properties);
        // As in LTS, dispatching and a runner bean take precedence over the class, whose instances get no injection.
        if (properties.getJobRunnerClass() == null || isDispatching() || context.getBeanNamesForAnnotation(JobRunner4TaskTracker.class).length == 1) {
            started.setRunnerFactory(runners());
        }
        AnnotatedBeans.addMasterListeners(context, NodeType.TASK_TRACKER, started);
        started.start();
        taskTracker = started;
    }

    private boolean isDispatching() {
        DispatchRunner dispatch = properties.getDispatchRunner();
        return dispatch != null && dispatch.isEnable();
    }

    private RunnerFactory runners() {
        if (isDispatching()) {
            for (Object bean : context.getBeansWithAnnotation(LTS.class).values()) {
                JobRunnerHolder.addLTSBean(bean);
            }
            JobDispatcher dispatcher = new JobDispatcher();
            dispatcher.setShardField(properties.getDispatchRunner().getShardValue());
            return () -> dispatcher;
        }
        String runner = AnnotatedBeans.name(context, JobRunner4TaskTracker.class);
        if (runner == null) {
            throw new ConfigPropertiesIllegalException("the TaskTracker has no runner: annotate a JobRunner with @JobRunner4TaskTracker, or set "
                    + "lts.tasktracker.dispatch-runner.enable=true for methods with @JobRunnerItem");
        }
        return () -> context.getBean(runner, JobRunner.class);
    }

    @Override
    public void stop() {
        if (taskTracker != null) {
            taskTracker.stop();
            taskTracker = null;
        }
    }

    @Override
    public void stop(Runnable callback) {
        stop();
        callback.run();
    }

    @Override
    public boolean isRunning() {
        return taskTracker != null;
    }

    @Override
    public boolean isAutoStartup() {
        return true;
    }

    @Override
    public int getPhase() {
        return Integer.MAX_VALUE;
    }
}
