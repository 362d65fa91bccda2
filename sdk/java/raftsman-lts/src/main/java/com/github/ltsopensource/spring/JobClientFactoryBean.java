package com.github.ltsopensource.spring;

import com.github.ltsopensource.core.properties.JobClientProperties;
import com.github.ltsopensource.jobclient.JobClient;
import com.github.ltsopensource.jobclient.JobClientBuilder;
import com.github.ltsopensource.jobclient.support.JobCompletedHandler;
import io.github.raftsman.lts.PropertiesFiles;

/** A Spring factory bean for a JobClient. */
@SuppressWarnings("rawtypes")
public class JobClientFactoryBean extends NodeFactoryBean<JobClient<?, ?>, JobClientProperties> {
    private JobCompletedHandler jobCompletedHandler;

    public JobClientFactoryBean() {
        super(new JobClientProperties());
    }

    @Override
    JobClient<?, ?> build(JobClientProperties properties) {
        JobClient<?, ?> jobClient = JobClientBuilder.buildByProperties(properties);
        jobClient.setJobCompletedHandler(jobCompletedHandler);
        return jobClient;
    }

    @Override
    JobClientProperties read(String... locations) {
        return PropertiesFiles.jobClient(locations);
    }

    @Override
    public JobClient getObject() throws Exception {
        return super.getObject();
    }

    @Override
    public Class<?> getObjectType() {
        return JobClient.class;
    }

    public void setNodeGroup(String nodeGroup) {
        properties.setNodeGroup(nodeGroup);
    }

    public void setDataPath(String dataPath) {
        properties.setDataPath(dataPath);
    }

    public void setJobCompletedHandler(JobCompletedHandler jobCompletedHandler) {
        this.jobCompletedHandler = jobCompletedHandler;
    }

    /** Sets whether jobs are saved on disk and submitted later when the cluster is unavailable. Default: true. */
    public void setUseRetryClient(boolean useRetryClient) {
        properties.setUseRetryClient(useRetryClient);
    }
}
