package com.github.ltsopensource.tasktracker;

import com.github.ltsopensource.core.cluster.AbstractClientNode;
import com.github.ltsopensource.core.constant.Level;
import com.github.ltsopensource.core.exception.ConfigPropertiesIllegalException;
import com.github.ltsopensource.tasktracker.domain.TaskTrackerAppContext;
import com.github.ltsopensource.tasktracker.domain.TaskTrackerNode;
import com.github.ltsopensource.tasktracker.runner.ClassRunnerFactory;
import com.github.ltsopensource.tasktracker.runner.JobRunner;
import com.github.ltsopensource.tasktracker.runner.RunnerFactory;
import com.github.ltsopensource.tasktracker.runner.RunnerOfCluster;
import io.github.raftsman.WorkerHealth;
import io.github.raftsman.lts.ClusterTracker;

/** A worker that executes the jobs of one node group. */
public class TaskTracker extends AbstractClientNode<TaskTrackerNode, TaskTrackerAppContext> {
    private RunnerFactory runnerFactory;
    private Level bizLoggerLevel = Level.INFO;
    private volatile ClusterTracker tracker;

    @Override
    protected void begin() {
        if (runnerFactory == null) {
            throw new ConfigPropertiesIllegalException("the TaskTracker has no runner: call setJobRunnerClass or setRunnerFactory");
        }
        ClusterTracker created = new ClusterTracker(settings);
        created.start(new RunnerOfCluster(runnerFactory, bizLoggerLevel, created.jobs()), bizLoggerLevel);
        tracker = created;
    }

    @Override
    protected void join() throws InterruptedException {
        tracker.join();
    }

    @Override
    protected void end() {
        tracker.close();
    }

    /** Sets the runner class. A new instance is created for each execution with the no-argument constructor. */
    public <JRC extends JobRunner> void setJobRunnerClass(Class<JRC> jobRunnerClass) {
        setRunnerFactory(new ClassRunnerFactory(jobRunnerClass));
    }

    /** Sets the maximum number of concurrent executions. Default: 64. */
    public void setWorkThreads(int workThreads) {
        settings.workThreads = workThreads;
        if (tracker != null) {
            tracker.concurrency(workThreads);
        }
    }

    /**
     * Sets the minimum severity of {@link com.github.ltsopensource.tasktracker.logger.BizLogger} lines that are
     * written. Default: INFO.
     */
    public void setBizLoggerLevel(Level level) {
        if (level != null) {
            bizLoggerLevel = level;
        }
    }

    public void setRunnerFactory(RunnerFactory factory) {
        runnerFactory = factory;
    }

    /** Returns the liveness and readiness of a TaskTracker that has been started. LTS has no such method. */
    public WorkerHealth raftsmanHealth() {
        if (tracker == null) {
            throw new IllegalStateException("the TaskTracker is not started: call start()");
        }
        return tracker.health();
    }
}
