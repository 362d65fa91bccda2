package com.github.ltsopensource.spring.boot;

import com.github.ltsopensource.core.cluster.NodeType;
import com.github.ltsopensource.jobclient.JobClient;
import com.github.ltsopensource.jobclient.JobClientBuilder;
import com.github.ltsopensource.jobclient.support.JobCompletedHandler;
import com.github.ltsopensource.spring.boot.annotation.EnableJobClient;
import com.github.ltsopensource.spring.boot.annotation.JobCompletedHandler4JobClient;
import com.github.ltsopensource.spring.boot.properties.JobClientProperties;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBean;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/** Creates and starts a JobClient for applications with {@link EnableJobClient}. */
@Configuration
@EnableConfigurationProperties(JobClientProperties.class)
@ConditionalOnBean(annotation = EnableJobClient.class)
public class JobClientAutoConfiguration {
    @Autowired private JobClientProperties properties;
    @Autowired private ApplicationContext context;

    @Bean(initMethod = "start", destroyMethod = "stop")
    @SuppressWarnings("rawtypes")
    public JobClient jobClient() {
        JobClient<?, ?> jobClient = JobClientBuilder.buildByProperties(properties);
        String handler = AnnotatedBeans.name(context, JobCompletedHandler4JobClient.class);
        if (handler != null) {
            jobClient.setJobCompletedHandler(results -> context.getBean(handler, JobCompletedHandler.class).onComplete(results));
        }
        AnnotatedBeans.addMasterListeners(context, NodeType.JOB_CLIENT, jobClient);
        return jobClient;
    }
}
