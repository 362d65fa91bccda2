package com.github.ltsopensource.jobclient;

import com.github.ltsopensource.core.cluster.AbstractNodeBuilder;
import com.github.ltsopensource.core.properties.JobClientProperties;
import com.github.ltsopensource.jobclient.support.JobCompletedHandler;
import io.github.raftsman.lts.PropertiesFiles;

/** Builds a JobClient from properties files. */
@SuppressWarnings("rawtypes")
public class JobClientBuilder extends AbstractNodeBuilder<JobClient, JobClientBuilder> {
    private JobCompletedHandler jobCompletedHandler;

    public JobClientBuilder setJobCompletedHandler(JobCompletedHandler jobCompletedHandler) {
        this.jobCompletedHandler = jobCompletedHandler;
        return this;
    }

    @Override
    protected JobClient build0() {
        JobClient jobClient = buildByProperties(PropertiesFiles.jobClient(locations));
        jobClient.setJobCompletedHandler(jobCompletedHandler);
        return jobClient;
    }

    /** Builds a JobClient from settings that the application has loaded itself. */
    public static JobClient buildByProperties(JobClientProperties properties) {
        JobClient<?, ?> jobClient = properties.isUseRetryClient() ? new RetryJobClient() : new JobClient<>();
        PropertiesFiles.apply(properties, jobClient);
        jobClient.setNodeGroup(properties.getNodeGroup());
        jobClient.setDataPath(properties.getDataPath());
        return jobClient;
    }
}
