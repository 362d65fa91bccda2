package com.github.ltsopensource.core.properties;

import com.github.ltsopensource.core.cluster.AbstractConfigProperties;
import com.github.ltsopensource.core.constant.Level;
import com.github.ltsopensource.core.exception.ConfigPropertiesIllegalException;

/** The settings of a TaskTracker, which have the prefix {@code lts.tasktracker} in properties files. */
public class TaskTrackerProperties extends AbstractConfigProperties {
    private String nodeGroup;
    private String dataPath;
    private int workThreads;
    private Class<?> jobRunnerClass;
    private Level bizLoggerLevel;
    private DispatchRunner dispatchRunner;

    public String getNodeGroup() {
        return nodeGroup;
    }

    public void setNodeGroup(String nodeGroup) {
        this.nodeGroup = nodeGroup;
    }

    public String getDataPath() {
        return dataPath;
    }

    public void setDataPath(String dataPath) {
        this.dataPath = dataPath;
    }

    public int getWorkThreads() {
        return workThreads;
    }

    public void setWorkThreads(int workThreads) {
        this.workThreads = workThreads;
    }

    public Class<?> getJobRunnerClass() {
        return jobRunnerClass;
    }

    public void setJobRunnerClass(Class<?> jobRunnerClass) {
        this.jobRunnerClass = jobRunnerClass;
    }

    public Level getBizLoggerLevel() {
        return bizLoggerLevel;
    }

    public void setBizLoggerLevel(Level bizLoggerLevel) {
        this.bizLoggerLevel = bizLoggerLevel;
    }

    public DispatchRunner getDispatchRunner() {
        return dispatchRunner;
    }

    public void setDispatchRunner(DispatchRunner dispatchRunner) {
        this.dispatchRunner = dispatchRunner;
    }

    @Override
    public void checkProperties() throws ConfigPropertiesIllegalException {
        mustHaveValue("nodeGroup", nodeGroup);
    }

    /** Settings for selecting the runner method by the job's task id or one of its parameters. */
    public static class DispatchRunner {
        private boolean enable;
        private String shardValue;

        public boolean isEnable() {
            return enable;
        }

        public void setEnable(boolean enable) {
            this.enable = enable;
        }

        public String getShardValue() {
            return shardValue;
        }

        public void setShardValue(String shardValue) {
            this.shardValue = shardValue;
        }
    }
}
