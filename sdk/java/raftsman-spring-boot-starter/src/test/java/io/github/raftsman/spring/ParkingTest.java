package io.github.raftsman.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalStateException;

import io.github.raftsman.Action;
import io.github.raftsman.Job;
import io.github.raftsman.JobContext;
import io.github.raftsman.JobParkedError;
import io.github.raftsman.JobRunnerItem;
import io.github.raftsman.JobTester;
import io.github.raftsman.Result;
import io.github.raftsman.TaskTracker;
import io.github.raftsman.TestRun;
import io.micrometer.observation.Observation;
import io.micrometer.observation.ObservationRegistry;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutionException;
import org.aopalliance.intercept.MethodInterceptor;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Scope;
import org.springframework.context.annotation.ScopedProxyMode;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionTemplate;

/** Tests checkpoints under Spring's advice, which must not take parking for an error, and their properties. */
class ParkingTest {
    private final List<String> events = new ArrayList<>();

    interface Runner {
        int run(JobContext job);
    }

    static class Waiter implements Runner {
        @Override
        @Transactional
        @JobRunnerItem("wait")
        public int run(JobContext job) {
            job.waitFor("cool-off", Duration.ofHours(1));
            throw new IllegalStateException("broken");
        }
    }

    @EnableTransactionManagement
    static class InterfaceProxy {
        @Bean
        Waiter waiter() {
            return new Waiter();
        }
    }

    @EnableTransactionManagement(proxyTargetClass = true)
    static class ScopedClassProxy {
        @Bean
        @Scope(value = "prototype", proxyMode = ScopedProxyMode.TARGET_CLASS)
        Waiter waiter() {
            return new Waiter();
        }
    }

    @EnableTransactionManagement
    static class WrappedError {
        @Bean
        Waiter waiter() {
            return new Waiter() {
                @Override
                @JobRunnerItem("wait")
                public int run(JobContext job) {
                    try {
                        return super.run(job);
                    } catch (JobParkedError parked) {
                        throw new IllegalStateException(new ExecutionException(parked));
                    }
                }
            };
        }
    }

    class Transactions extends AbstractPlatformTransactionManager {
        @Override
        protected Object doGetTransaction() {
            return new Object();
        }

        @Override
        protected void doBegin(Object transaction, TransactionDefinition definition) {}

        @Override
        protected void doCommit(DefaultTransactionStatus status) {
            events.add("commit");
        }

        @Override
        protected void doRollback(DefaultTransactionStatus status) {
            events.add("rollback");
        }
    }

    @ParameterizedTest
    @ValueSource(classes = {InterfaceProxy.class, ScopedClassProxy.class, WrappedError.class})
    void parkingCommitsTheTransactionAndAFailureRollsItBack(Class<?> configuration) {
        UnreachableCluster.application()
                .withUserConfiguration(configuration)
                .withBean(Transactions.class, Transactions::new)
                .run(context -> {
                    TestRun<String> run =
                            JobTester.of(context.getBean(TaskTracker.class)).run(Job.of("wait"));
                    assertThat(run.result().isParked()).isTrue();
                    assertThat(run.resume().result().error()).contains("broken");
                });
        assertThat(events).containsExactly("commit", "rollback");
    }

    static class Ledger {
        final List<String> entries = new ArrayList<>();

        @Transactional
        @JobRunnerItem("debit")
        public void debit(JobContext job) {
            job.once("debit", () -> entries.add("debit"));
        }

        @Transactional
        @JobRunnerItem("import")
        public void importRows(JobContext job) {
            job.save("row", "1");
        }

        @JobRunnerItem(value = "charge", atMostOnce = true)
        public void charge(JobContext job) {
            throw new IllegalStateException("declined");
        }

        List<String> entries() {
            return entries;
        }
    }

    @EnableTransactionManagement
    static class TransactionProxies {}

    private ApplicationContextRunner ledgerWith(String property) {
        return UnreachableCluster.application()
                .withUserConfiguration(TransactionProxies.class, Ledger.class)
                .withBean(Transactions.class, Transactions::new)
                .withPropertyValues("raftsman.tasktracker." + property);
    }

    @Test
    void checkpointInATransactionFailsTheRunBeforeTheWork() {
        ledgerWith("concurrency=1").run(context -> {
            for (String kind : List.of("debit", "import")) {
                TestRun<String> run =
                        JobTester.of(context.getBean(TaskTracker.class)).run(Job.of(kind));
                assertThat(run.result().action()).isEqualTo(Action.EXECUTE_FAILED);
                assertThat(run.result().error()).contains("checkpoints-in-transaction", "inside once");
                assertThat(run.checkpoints()).isEmpty();
            }
            assertThat(context.getBean(Ledger.class).entries()).isEmpty();
        });
        assertThat(events).containsExactly("rollback", "rollback");
    }

    @Test
    void rejectAllowsATransactionInsideOnce() {
        TransactionTemplate transaction = new TransactionTemplate(new Transactions());
        TaskTracker.Builder worker = TaskTracker.builder("g")
                .runner(job -> Result.success(job.once("debit", String.class, () -> transaction.execute(any -> "1"))));
        assertThat(JobTester.of(worker).run(Job.of("k")).value()).isEqualTo("1");
    }

    @Test
    void storeKeepsTheCheckpointWithoutAWarning() {
        ledgerWith("checkpoints-in-transaction=store").run(context -> {
            TestRun<String> run =
                    JobTester.of(context.getBean(TaskTracker.class)).run(Job.of("debit"));
            assertThat(run.checkpoints()).hasSize(1);
            assertThat(run.logs()).isEmpty();
        });
    }

    @Test
    void atMostOnceIsEnforcedUnlessThePropertyIsFalse() {
        ledgerWith("enforce-at-most-once=false").run(context -> {
            JobTester tester = JobTester.of(context.getBean(TaskTracker.class));
            TestRun<String> first = tester.run(Job.of("charge").atMostOnce(false));
            assertThat(first.resume().result().error()).contains("declined");
        });
        ledgerWith("concurrency=1").run(context -> {
            JobTester tester = JobTester.of(context.getBean(TaskTracker.class));
            assertThatIllegalStateException()
                    .isThrownBy(tester.run(Job.of("charge").atMostOnce(false))::resume)
                    .withMessageContaining("at most once");
        });
    }

    private static Waiter observedWaiter(Observation observation) {
        ProxyFactory factory = new ProxyFactory(new Waiter());
        factory.setProxyTargetClass(true);
        factory.addAdvice((MethodInterceptor) call -> observation.observeChecked(() -> call.proceed()));
        return (Waiter) new RunnerPostProcessor().postProcessAfterInitialization(factory.getProxy(), "waiter");
    }

    @Test
    void observationRecordsNoError() {
        ObservationRegistry registry = ObservationRegistry.create();
        registry.observationConfig().observationHandler(context -> true);
        Observation observation = Observation.createNotStarted("job", registry);
        JobTester tester = JobTester.ofMethods(observedWaiter(observation));
        assertThat(tester.run(Job.of("wait")).result().isParked()).isTrue();
        assertThat(observation.getContext().getError()).isNull();
    }

    @Test
    void jobThatCallsAnotherRunnerMethodStopsAtTheWait() {
        Waiter waiter = observedWaiter(Observation.NOOP);
        JobTester tester = JobTester.of(TaskTracker.builder("g").runner("caller", job -> {
            events.add("continued with " + waiter.run(job));
            return null;
        }));
        assertThat(tester.run(Job.of("caller")).result().isParked()).isTrue();
        assertThat(events).isEmpty();
    }
}
