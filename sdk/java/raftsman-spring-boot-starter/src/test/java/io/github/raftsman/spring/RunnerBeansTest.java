package io.github.raftsman.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobFailureHandler;
import io.github.raftsman.JobRunnerItem;
import io.github.raftsman.JobTester;
import io.github.raftsman.RunFailure;
import io.github.raftsman.TaskTracker;
import io.github.raftsman.TestRun;
import java.util.function.Supplier;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.slf4j.LoggerFactory;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.FactoryBean;
import org.springframework.boot.LazyInitializationBeanFactoryPostProcessor;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Lazy;
import org.springframework.context.annotation.Scope;
import org.springframework.context.annotation.ScopedProxyMode;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;

/** Tests which bean methods become runners, and what an application is told about the others. */
@ExtendWith(OutputCaptureExtension.class)
class RunnerBeansTest {
    private final ApplicationContextRunner application = UnreachableCluster.application();

    static class Plain implements Supplier<String> {
        @Override
        @JobRunnerItem("k")
        public String get() {
            LoggerFactory.getLogger("shop").info("for the application's log");
            return "done";
        }
    }

    private static TestRun<String> run(ApplicationContext context) {
        return JobTester.of(context.getBean(TaskTracker.class)).run(Job.of("k"));
    }

    private void assertRuns(ApplicationContextRunner runner) {
        runner.run(context -> assertThat(run(context).value()).isEqualTo("done"));
    }

    private void assertRejected(Class<?> configuration, String message) {
        application
                .withUserConfiguration(configuration)
                .run(context -> assertThat(context).getFailure().rootCause().hasMessageContaining(message));
    }

    /** The client is created before the bean, whose class is unknown until then. */
    static class BehindAnInterface {
        @Bean
        Supplier<String> runner(JobClient client) {
            return new Plain();
        }
    }

    @Test
    void beanThatIsDeclaredAsAnInterfaceAndUsesTheClientIsFound() {
        assertRuns(application.withUserConfiguration(BehindAnInterface.class));
    }

    static class DefaultsBehindAnInterface {
        @Bean
        Runnable runner(JobClient client) {
            return new Runnable() {
                @Override
                @JobRunnerItem(value = "k", retries = 3)
                public void run() {}
            };
        }
    }

    @Test
    void defaultsThatTheClientHasMissedFailStartup() {
        assertRejected(DefaultsBehindAnInterface.class, "declare the class as the return type of its @Bean method");
    }

    static class Uploads {
        @JobRunnerItem(value = "upload", reclaimsMax = 0)
        public void convert(String name) {}

        @JobFailureHandler("upload")
        public void markFailed(String name, RunFailure failure) {}
    }

    @Test
    void failureHandlerIsRegisteredAndNamedInSubmits() {
        application.withBean(Uploads.class).run(context -> {
            assertThat(context.getBean(JobClient.class).outboxJson(Job.of("upload")))
                    .contains("\"failure_handler\":\"upload.failed\"", "\"reclaims_max\":0");
            TestRun<String> direct =
                    JobTester.of(context.getBean(TaskTracker.class)).run(Job.of("upload.failed"));
            assertThat(direct.result().toString()).contains("is a failure handler");
        });
    }

    interface Annotated {
        @JobRunnerItem(value = "k", retries = 3)
        String run();
    }

    static class Implementation implements Annotated {
        @Override
        public String run() {
            return "done";
        }
    }

    static class DefaultsOnAnInterface {
        @Bean
        Annotated runner(JobClient client) {
            return new Implementation();
        }
    }

    static class DefaultsOnAProxiedInterface {
        @Bean
        Annotated runner(JobClient client) {
            return (Annotated) new ProxyFactory(new Implementation()).getProxy();
        }
    }

    @Test
    void defaultsOnTheDeclaredInterfaceAreNotMissed() {
        assertRuns(application.withUserConfiguration(DefaultsOnAnInterface.class));
        assertRuns(application.withUserConfiguration(DefaultsOnAProxiedInterface.class));
    }

    static class Scoped {
        @Bean
        @Scope(value = "prototype", proxyMode = ScopedProxyMode.TARGET_CLASS)
        Plain runner() {
            return new Plain();
        }

        @Bean
        @Lazy
        StringBuilder unrelated() {
            throw new IllegalStateException("the search must not create this bean");
        }
    }

    static class Factory implements FactoryBean<Plain> {
        @Override
        public Plain getObject() {
            return new Plain();
        }

        @Override
        public Class<?> getObjectType() {
            return Plain.class;
        }
    }

    @Test
    void scopedLazyAndFactoryBeansRunWithoutAWarning(CapturedOutput output) {
        assertRuns(application.withUserConfiguration(Scoped.class));
        assertRuns(application.withBean(Factory.class));
        assertRuns(application
                .withBean(Plain.class)
                .withInitializer(context ->
                        context.addBeanFactoryPostProcessor(new LazyInitializationBeanFactoryPostProcessor())));
        assertThat(output).doesNotContain("executes no jobs");
    }

    static class Unreachable {
        @Bean
        @Scope("prototype")
        Plain prototype() {
            return new Plain();
        }

        @Bean
        Supplier<?> wrapped() {
            return (Supplier<?>) new ProxyFactory(new Plain()).getProxy();
        }
    }

    @Test
    void methodsThatCannotBeRegisteredAreReported(CapturedOutput output) {
        application
                .withUserConfiguration(Unreachable.class)
                .run(context -> assertThat(context).hasNotFailed());
        assertThat(output).contains("of the bean prototype executes no jobs", "of the bean wrapped executes no jobs");
    }

    @EnableAsync
    static class AsyncWithDefaults {
        @Async
        @JobRunnerItem(value = "k", retries = 3)
        public void run() {}
    }

    @EnableAsync
    static class AsyncWithoutDefaults {
        @Async
        @JobRunnerItem("k")
        public void run() {}
    }

    @Test
    void asyncMethodIsRejected() {
        assertRejected(AsyncWithDefaults.class, "remove @Async");
        assertRejected(AsyncWithoutDefaults.class, "remove @Async");
    }

    static class FinalMethod {
        @Bean
        static Object runner() {
            return new ProxyFactory(new Counter()).getProxy();
        }
    }

    static class Counter {
        @JobRunnerItem("k")
        public final int next(int number) {
            return number + 1;
        }
    }

    @Test
    void finalMethodOfAProxyIsRejected() {
        assertRejected(FinalMethod.class, "remove final");
    }

    @Test
    void applicationLogIsCopiedOnlyOnRequest() {
        ApplicationContextRunner logging = application.withBean(Plain.class);
        logging.run(context -> assertThat(run(context).logs()).isEmpty());
        try {
            logging.withPropertyValues("raftsman.tasktracker.copy-logs=true")
                    .run(context -> assertThat(run(context).logs()).hasSize(1));
        } finally {
            ((ch.qos.logback.classic.Logger) LoggerFactory.getLogger("ROOT")).detachAppender("RAFTSMAN_JOB_LOG");
        }
    }
}
