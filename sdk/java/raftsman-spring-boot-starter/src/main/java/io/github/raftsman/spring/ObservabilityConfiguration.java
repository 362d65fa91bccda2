package io.github.raftsman.spring;

import io.github.raftsman.TaskTracker;
import io.github.raftsman.logback.JobLogAppender;
import io.github.raftsman.micrometer.JobMetrics;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.composite.CompositeMeterRegistry;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.annotation.Order;

/** Connects jobs to the application's metrics and logging, if it has Micrometer and Logback. */
@Configuration(proxyBeanMethods = false)
class ObservabilityConfiguration {
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "io.micrometer.core.instrument.MeterRegistry")
    @ConditionalOnMissingBean(JobMetrics.class)
    static class Metrics {
        /** The application's registry is added last, because its meter binders can depend on the client. */
        private final CompositeMeterRegistry meters = new CompositeMeterRegistry();

        /** Middleware without an order comes later, so the metrics include its time and its rejections. */
        @Bean
        @Order(0)
        JobMetrics raftsmanJobMetrics() {
            return new JobMetrics(meters);
        }

        @Bean
        SmartInitializingSingleton raftsmanMetricsBinder(
                JobMetrics metrics,
                ObjectProvider<MeterRegistry> registry,
                ObjectProvider<TaskTracker> tracker,
                FurtherGroups groups) {
            return () -> {
                registry.ifUnique(meters::add);
                groups.with(tracker.getIfUnique()).forEach(metrics::monitor);
            };
        }
    }

    /** This is off by default, because the job log has other readers than the application's log, and a size limit. */
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "ch.qos.logback.classic.LoggerContext")
    @ConditionalOnProperty(name = "raftsman.tasktracker.copy-logs", havingValue = "true")
    static class JobLog {
        @Bean
        SmartInitializingSingleton raftsmanJobLogInstaller() {
            return JobLogAppender::install;
        }
    }
}
