package io.github.raftsman.spring;

import io.github.raftsman.CheckpointsInTransaction;
import io.github.raftsman.FailureHook;
import io.github.raftsman.FeedbackHandler;
import io.github.raftsman.HealthServer;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobMiddleware;
import io.github.raftsman.RecordingTransport;
import io.github.raftsman.TaskTracker;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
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
@Import({ObservabilityConfiguration.class, OutboxSetting.class, RunnerPostProcessor.class, UnknownProperties.class})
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
     * Creates the client that submits jobs, with the middleware beans and the defaults of the annotated methods. With a
     * {@link RecordingTransport} bean, it only records them.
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
        if (OutboxSetting.isOnIn(beanFactory)) {
            JdbcOutbox.addTo(builder, beanFactory);
        }
        return builder.access(properties.access())
                .transport(beanFactory.getBeanProvider(RecordingTransport.class).getIfAvailable())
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
        TaskTracker.Builder builder = builder(settings.nodeGroup(), properties, beans);
        if (builder == null) {
            return null;
        }
        Environment environment = beans.getBean(Environment.class);
        Binder binder = Binder.get(environment);
        binder.bind("raftsman.tasktracker.schedule-set", String.class)
                .ifBound(name -> builder.scheduleSet(name.isEmpty() ? null : name));
        binder.bind("raftsman.tasktracker.prune-after", Duration.class).ifBound(builder::pruneAfter);
        return builder.registersSchedules(isEnabled("raftsman.tasktracker.register-schedules"))
                .concurrency(FurtherGroups.concurrencies(environment)
                        .getOrDefault(settings.nodeGroup(), settings.concurrency()))
                .resultsDir(settings.resultsDir())
                .build();
    }

    /** The main TaskTracker registers the schedules of all groups, so that one declaration covers the schedule set. */
    @Bean(destroyMethod = "close")
    FurtherGroups raftsmanFurtherGroups(
            RaftsmanProperties properties, ObjectProvider<TaskTracker> main, Environment environment) {
        Map<String, Integer> groups = FurtherGroups.concurrencies(environment);
        if (!groups.isEmpty()) {
            main.ifAvailable(tracker -> groups.remove(tracker.nodeGroup()));
        }
        List<TaskTracker> trackers = new ArrayList<>();
        try {
            groups.forEach((group, concurrency) -> {
                TaskTracker.Builder builder = builder(group, properties, beanFactory);
                if (builder != null) {
                    trackers.add(builder.registersSchedules(false)
                            .concurrency(concurrency)
                            .resultsDir(FurtherGroups.resultsDir(
                                    properties.tasktracker().resultsDir(), group))
                            .build());
                }
            });
        } catch (RuntimeException e) {
            FurtherGroups.closeTogether(trackers);
            throw e;
        }
        return new FurtherGroups(trackers);
    }

    /**
     * Returns a builder with what all groups share, or null if the application executes no jobs. Every group has all
     * methods, because a definition or a single submit can send any kind there.
     */
    private TaskTracker.Builder builder(
            String nodeGroup, RaftsmanProperties properties, ConfigurableListableBeanFactory beans) {
        RaftsmanProperties.Tasktracker settings = properties.tasktracker();
        TaskTracker.Builder builder = TaskTracker.builder(nodeGroup).access(properties.access());
        if (!settings.enabled() || !runners().addTo(builder)) {
            return null;
        }
        if (settings.blockedMax() != null) {
            builder.blockedMax(settings.blockedMax());
        }
        beans.getBeanProvider(JobMiddleware.class).orderedStream().forEach(builder::middleware);
        beans.getBeanProvider(FailureHook.class).orderedStream().forEach(builder::onFailure);
        builder.codec(ApplicationCodec.in(beans));
        Binder binder = Binder.get(beans.getBean(Environment.class));
        binder.bind("raftsman.tasktracker.retry-undecodable", Boolean.class).ifBound(builder::retryUndecodable);
        binder.bind("raftsman.tasktracker.reject-missing-fields", Boolean.class).ifBound(builder::rejectMissingFields);
        binder.bind("raftsman.tasktracker.reject-lossy-values", Boolean.class).ifBound(builder::rejectLossyValues);
        binder.bind("raftsman.tasktracker.enforce-at-most-once", Boolean.class).ifBound(builder::enforceAtMostOnce);
        binder.bind("raftsman.tasktracker.checkpoints-in-transaction", CheckpointsInTransaction.class)
                .ifBound(builder::checkpointsInTransaction);
        settings.labels().forEach(builder::label);
        // No shutdown hook: Spring stops the TaskTracker before it destroys the beans that jobs use.
        return builder.stopsWithProcess(false)
                .identity(settings.identity())
                .drainTimeout(settings.drainTimeout())
                .bizLogLevel(settings.bizLogLevel());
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
        // A test that records its submits must not take the jobs or the feedback of a cluster that happens to run.
        boolean isRecording =
                beanFactory.getBeanProvider(RecordingTransport.class).getIfAvailable() != null;
        List<TaskTracker> workers = isRecording
                ? List.of()
                : beanFactory.getBean(FurtherGroups.class).with(tracker.getIfAvailable());
        return new RaftsmanLifecycle(
                !workers.isEmpty() && waitsForReady() ? beanFactory : null,
                properties.client().nodeGroup(),
                workers,
                client.getIfAvailable(),
                isRecording ? null : handler.getIfAvailable(),
                isEnabled("raftsman.tasktracker.affects-liveness") ? events : event -> {});
    }

    /** Serves the probes of a worker that has no web server. */
    @Bean(destroyMethod = "close")
    @Lazy(false)
    @ConditionalOnProperty("raftsman.tasktracker.health-address")
    HealthServer raftsmanHealthServer(
            ObjectProvider<TaskTracker> tracker, FurtherGroups groups, Environment environment) {
        List<TaskTracker> workers = groups.with(tracker.getIfAvailable());
        String address = environment.getRequiredProperty("raftsman.tasktracker.health-address");
        return workers.isEmpty() || address.isEmpty() ? null : HealthServer.start(workers, address);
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

    /** Registers the health indicator if the application has Spring Boot 4's health module. */
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "org.springframework.boot.health.contributor.HealthIndicator")
    static class Health {
        @Bean
        @ConditionalOnMissingBean(name = "raftsmanHealthIndicator")
        RaftsmanHealthIndicator raftsmanHealthIndicator(ObjectProvider<TaskTracker> tracker, FurtherGroups groups) {
            return new RaftsmanHealthIndicator(groups.with(tracker.getIfAvailable()));
        }
    }

    /** Registers the health indicator if the application has the Spring Boot 3 actuator. */
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = Boot3HealthIndicator.INTERFACE)
    static class Boot3Health {
        @Bean
        @ConditionalOnMissingBean(name = "raftsmanHealthIndicator")
        Boot3HealthIndicator raftsmanHealthIndicator(ObjectProvider<TaskTracker> tracker, FurtherGroups groups) {
            return new Boot3HealthIndicator(groups.with(tracker.getIfAvailable()));
        }
    }
}
