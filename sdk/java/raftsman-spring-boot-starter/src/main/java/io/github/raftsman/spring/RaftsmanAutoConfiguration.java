package io.github.raftsman.spring;

import io.github.raftsman.FeedbackHandler;
import io.github.raftsman.JobClient;
import io.github.raftsman.TaskTracker;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/** Makes the beans. An application that has its own {@link JobClient} or {@link TaskTracker} keeps it. */
@AutoConfiguration
@EnableConfigurationProperties(RaftsmanProperties.class)
public class RaftsmanAutoConfiguration {
    /** Made by Spring. */
    public RaftsmanAutoConfiguration() {}

    /**
     * Submits jobs.
     *
     * @param properties {@code raftsman.*}
     * @return closed with the application
     */
    @Bean(destroyMethod = "close")
    @ConditionalOnMissingBean
    public JobClient raftsmanJobClient(RaftsmanProperties properties) {
        RaftsmanProperties.Client client = properties.client();
        return JobClient.builder()
                .access(properties.access())
                .nodeGroup(client.nodeGroup())
                .patience(client.patience())
                .build();
    }

    /**
     * Executes jobs by the methods with {@link io.github.raftsman.JobRunnerItem}.
     *
     * @param properties {@code raftsman.*}
     * @param beans where the methods are looked for
     * @return null if there is no such method, or the application shall execute no jobs
     */
    @Bean(destroyMethod = "close")
    @ConditionalOnMissingBean
    public TaskTracker raftsmanTaskTracker(RaftsmanProperties properties, ConfigurableListableBeanFactory beans) {
        RaftsmanProperties.Tasktracker told = properties.tasktracker();
        TaskTracker.Builder builder = TaskTracker.builder(told.nodeGroup()).access(properties.access());
        if (!told.enabled() || !RunnerBeans.in(beans).addTo(builder)) {
            return null;
        }
        if (told.blockedMax() != null) {
            builder.blockedMax(told.blockedMax());
        }
        // Spring ends it, before what its jobs work with.
        builder.stopsWithProcess(false)
                .identity(told.identity())
                .slots(told.slots())
                .resultsDir(told.resultsDir());
        return builder.drainTimeout(told.drainTimeout())
                .bizLogLevel(told.bizLogLevel())
                .build();
    }

    /**
     * Starts to take jobs and feedback when the application is ready, and ends with that before anything else ends.
     *
     * @param properties {@code raftsman.*}
     * @param tracker if there is one
     * @param client if there is one
     * @param handler if there is one
     * @return started by Spring
     */
    @Bean
    @ConditionalOnMissingBean
    public RaftsmanLifecycle raftsmanLifecycle(
            RaftsmanProperties properties,
            ObjectProvider<TaskTracker> tracker,
            ObjectProvider<JobClient> client,
            ObjectProvider<FeedbackHandler> handler) {
        return new RaftsmanLifecycle(
                properties.client().nodeGroup(),
                tracker.getIfAvailable(),
                client.getIfAvailable(),
                handler.getIfAvailable());
    }

    /** For applications that tell their health. */
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "org.springframework.boot.actuate.health.HealthIndicator")
    static class Health {
        @Bean
        @ConditionalOnMissingBean(name = "raftsmanHealthIndicator")
        RaftsmanHealthIndicator raftsmanHealthIndicator(ObjectProvider<TaskTracker> tracker) {
            return new RaftsmanHealthIndicator(tracker.getIfAvailable());
        }
    }

    /** The same for Spring Boot 4. */
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = Boot4HealthIndicator.INTERFACE)
    static class Boot4Health {
        @Bean
        @ConditionalOnMissingBean(name = "raftsmanHealthIndicator")
        Boot4HealthIndicator raftsmanHealthIndicator(ObjectProvider<TaskTracker> tracker) {
            return new Boot4HealthIndicator(tracker.getIfAvailable());
        }
    }
}
