package io.github.raftsman.spring;

import io.github.raftsman.CheckpointsInTransaction;
import io.github.raftsman.FeedbackHandler;
import io.github.raftsman.HealthServer;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobMiddleware;
import io.github.raftsman.TaskTracker;
import java.time.Duration;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.BeanFactoryAware;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Lazy;
import org.springframework.core.env.Environment;

/** Creates the Raftsman beans. A {@link JobClient} or {@link TaskTracker} bean of the application takes precedence. */
@AutoConfiguration
@EnableConfigurationProperties(RaftsmanProperties.class)
@Import({ObservabilityConfiguration.class, RunnerPostProcessor.class})
public class RaftsmanAutoConfiguration implements BeanFactoryAware {
    private ConfigurableListableBeanFactory beanFactory;
    private RunnerBeans runners;

    @Autowired
    private ApplicationEventPublisher events;

    /** Called by Spring. */
    public RaftsmanAutoConfiguration() {}

    @Override
    public void setBeanFactory(BeanFactory beanFactory) {
        this.beanFactory = (ConfigurableListableBeanFactory) beanFactory;
    }

    private RunnerBeans runners() {
        if (runners == null) {
            runners = new RunnerBeans(beanFactory);
        }
        return runners;
    }

    private boolean isEnabled(String property) {
        return beanFactory.getBean(Environment.class).getProperty(property, Boolean.class, true);
    }

    /**
     * Creates the client that submits jobs, with the middleware beans and the defaults of the annotated methods.
     *
     * @param properties the {@code raftsman.*} properties
     * @return a client that is closed with the application context
     */
    @Bean(destroyMethod = "close")
    @ConditionalOnMissingBean
    public JobClient raftsmanJobClient(RaftsmanProperties properties) {
        RaftsmanProperties.Client client = properties.client();
        JobClient.Builder builder = JobClient.builder().codec(ApplicationCodec.in(beanFactory));
        runners().addDefaultsTo(builder, properties.tasktracker().nodeGroup());
        beanFactory.getBeanProvider(JobMiddleware.class).orderedStream().forEach(builder::middleware);
        return builder.access(properties.access())
                .nodeGroup(client.nodeGroup())
                .requestTimeout(client.requestTimeout())
                .build();
    }

    /**
     * Creates the TaskTracker that runs the bean methods annotated with {@link io.github.raftsman.JobRunnerItem}.
     *
     * @param properties the {@code raftsman.*} properties
     * @param beans the bean factory that has the middleware and the JSON mapper
     * @return the TaskTracker, or null if there is no annotated method or {@code raftsman.tasktracker.enabled} is false
     */
    @Bean(destroyMethod = "close")
    @ConditionalOnMissingBean
    public TaskTracker raftsmanTaskTracker(RaftsmanProperties properties, ConfigurableListableBeanFactory beans) {
        RaftsmanProperties.Tasktracker settings = properties.tasktracker();
        TaskTracker.Builder builder = TaskTracker.builder(settings.nodeGroup()).access(properties.access());
        if (!settings.enabled() || !runners().addTo(builder)) {
            return null;
        }
        if (settings.blockedMax() != null) {
            builder.blockedMax(settings.blockedMax());
        }
        beans.getBeanProvider(JobMiddleware.class).orderedStream().forEach(builder::middleware);
        builder.codec(ApplicationCodec.in(beans))
                .registersSchedules(isEnabled("raftsman.tasktracker.register-schedules"));
        Binder binder = Binder.get(beans.getBean(Environment.class));
        binder.bind("raftsman.tasktracker.retry-undecodable", Boolean.class).ifBound(builder::retryUndecodable);
        binder.bind("raftsman.tasktracker.reject-missing-fields", Boolean.class).ifBound(builder::rejectMissingFields);
        binder.bind("raftsman.tasktracker.reject-lossy-values", Boolean.class).ifBound(builder::rejectLossyValues);
        binder.bind("raftsman.tasktracker.enforce-at-most-once", Boolean.class).ifBound(builder::enforceAtMostOnce);
        binder.bind("raftsman.tasktracker.checkpoints-in-transaction", CheckpointsInTransaction.class)
                .ifBound(builder::checkpointsInTransaction);
        binder.bind("raftsman.tasktracker.schedule-set", String.class)
                .ifBound(name -> builder.scheduleSet(name.isEmpty() ? null : name));
        binder.bind("raftsman.tasktracker.prune-after", Duration.class).ifBound(builder::pruneAfter);
        settings.labels().forEach(builder::label);
        // No shutdown hook: Spring stops the TaskTracker before it destroys the beans that jobs use.
        builder.stopsWithProcess(false)
                .identity(settings.identity())
                .concurrency(settings.concurrency())
                .resultsDir(settings.resultsDir());
        return builder.drainTimeout(settings.drainTimeout())
                .bizLogLevel(settings.bizLogLevel())
                .build();
    }

    /**
     * Creates the lifecycle bean. It takes feedback once the context has started and jobs as
     * {@code raftsman.tasktracker.wait-for-ready} specifies, and stops before other beans do.
     *
     * @param properties the {@code raftsman.*} properties
     * @param tracker the TaskTracker, if there is one
     * @param client the JobClient, if there is one
     * @param handler the feedback handler, if there is one
     * @return a bean that Spring starts and stops
     */
    @Bean
    @ConditionalOnMissingBean
    public RaftsmanLifecycle raftsmanLifecycle(
            RaftsmanProperties properties,
            ObjectProvider<TaskTracker> tracker,
            ObjectProvider<JobClient> client,
            ObjectProvider<FeedbackHandler> handler) {
        TaskTracker worker = tracker.getIfAvailable();
        return new RaftsmanLifecycle(
                worker != null && waitsForReady() ? beanFactory : null,
                properties.client().nodeGroup(),
                worker,
                client.getIfAvailable(),
                handler.getIfAvailable(),
                isEnabled("raftsman.tasktracker.affects-liveness") ? events : event -> {});
    }

    /** Serves the probes of a worker that has no web server. */
    @Bean(destroyMethod = "close")
    @Lazy(false)
    @ConditionalOnProperty("raftsman.tasktracker.health-address")
    HealthServer raftsmanHealthServer(ObjectProvider<TaskTracker> tracker, Environment environment) {
        TaskTracker worker = tracker.getIfAvailable();
        String address = environment.getRequiredProperty("raftsman.tasktracker.health-address");
        return worker == null || address.isEmpty() ? null : HealthServer.start(worker, address);
    }

    private boolean waitsForReady() {
        // Only SpringApplication registers this bean, and any other context never receives the ready event.
        if (!beanFactory.containsLocalBean("springApplicationArguments")) {
            return false;
        }
        Boolean configured = beanFactory
                .getBean(Environment.class)
                .getProperty("raftsman.tasktracker.wait-for-ready", Boolean.class);
        // An existing application with only plain methods can have an ApplicationRunner that awaits a job or never
        // returns.
        return configured != null ? configured : runners().hasDeclarativeMethod();
    }

    /** Registers the health indicator if the application has the Spring Boot 3 actuator. */
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "org.springframework.boot.actuate.health.HealthIndicator")
    static class Health {
        @Bean
        @ConditionalOnMissingBean(name = "raftsmanHealthIndicator")
        RaftsmanHealthIndicator raftsmanHealthIndicator(ObjectProvider<TaskTracker> tracker) {
            return new RaftsmanHealthIndicator(tracker.getIfAvailable());
        }
    }

    /** Registers the health indicator if the application has Spring Boot 4's health module. */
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
