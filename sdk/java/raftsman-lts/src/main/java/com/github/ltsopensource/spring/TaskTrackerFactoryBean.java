package com.github.ltsopensource.spring;

import com.github.ltsopensource.core.constant.Level;
import com.github.ltsopensource.core.properties.TaskTrackerProperties;
import com.github.ltsopensource.tasktracker.TaskTracker;
import com.github.ltsopensource.tasktracker.TaskTrackerBuilder;
import com.github.ltsopensource.tasktracker.runner.RunnerFactory;
import io.github.raftsman.lts.PropertiesFiles;
import java.util.Locale;
import org.springframework.beans.BeansException;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ApplicationContextAware;
import org.springframework.context.ApplicationListener;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.event.ApplicationContextEvent;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.context.event.ContextStoppedEvent;
import org.springframework.core.Ordered;

/**
 * The base of the TaskTracker factory beans. Jobs fail while their beans are missing, so the TaskTracker starts after all
 * beans are created and stops before any is destroyed.
 */
abstract class TaskTrackerFactoryBean extends NodeFactoryBean<TaskTracker, TaskTrackerProperties> implements ApplicationContextAware {
    private ConfigurableApplicationContext context;
    private boolean isStartPending;

    TaskTrackerFactoryBean() {
        super(new TaskTrackerProperties());
    }

    @Override
    public void setApplicationContext(ApplicationContext applicationContext) throws BeansException {
        if (context == null && applicationContext instanceof ConfigurableApplicationContext) {
            context = (ConfigurableApplicationContext) applicationContext;
            context.addApplicationListener(new ContextListener());
        }
    }

    /** Starts the TaskTracker as soon as the application context has started. */
    @Override
    public synchronized void start() {
        isStartPending = !isContextReady();
        if (!isStartPending) {
            super.start();
        }
    }

    private synchronized void startIfPending() {
        if (isStartPending) {
            isStartPending = false;
            super.start();
        }
    }

    private boolean isContextReady() {
        try {
            return context == null || context.isRunning();
        } catch (IllegalStateException stillRefreshing) {
            return false; // Old versions of Spring throw instead of returning false.
        }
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

    private final class ContextListener implements ApplicationListener<ApplicationContextEvent>, Ordered {
        @Override
        public void onApplicationEvent(ApplicationContextEvent event) {
            if (event.getApplicationContext() != context) {
                return; // A child context also sends its events to its parent.
            }
            if (event instanceof ContextClosedEvent) {
                stopNode();
            } else if (!(event instanceof ContextStoppedEvent)) {
                startIfPending();
            }
        }

        /** Other listeners shut down executors and clients that running jobs still need. */
        @Override
        public int getOrder() {
            return HIGHEST_PRECEDENCE;
        }
    }
}
