package io.github.raftsman.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.mockito.Mockito.mock;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NESTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NOT_SUPPORTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_SUPPORTS;

import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobRunnerItem;
import io.github.raftsman.JobTester;
import io.github.raftsman.RecordingTransport;
import io.github.raftsman.TaskTracker;
import java.util.List;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.boot.test.context.FilteredClassLoader;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.jdbc.BadSqlGrammarException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabase;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseBuilder;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseType;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.ReactiveTransactionManager;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Tests {@code raftsman.client.outbox} with two in-memory databases, of which the first has the outbox. */
class OutboxTest {
    private static final String SETTING = "raftsman.client.outbox";

    private final EmbeddedDatabase database = createDatabase();
    private final EmbeddedDatabase otherDatabase = createDatabase();
    private final JdbcTemplate sql = new JdbcTemplate(database);
    private final DataSourceTransactionManager manager = new DataSourceTransactionManager(database);
    private final DataSourceTransactionManager otherManager = new DataSourceTransactionManager(otherDatabase);
    private final RecordingTransport transport = new RecordingTransport();
    private final ApplicationContextRunner empty = UnreachableCluster.application()
            .withPropertyValues(SETTING + "=true", "raftsman.client.request-timeout=0s");
    private final ApplicationContextRunner application = empty.withBean(DataSource.class, () -> database)
            .withBean("manager", PlatformTransactionManager.class, () -> manager)
            .withBean("otherManager", PlatformTransactionManager.class, () -> otherManager);
    private JobClient client;

    static class Greeter {
        @JobRunnerItem(value = "greet", retries = 3)
        public String greet(String who) {
            return "hello " + who;
        }
    }

    private static EmbeddedDatabase createDatabase() {
        return new EmbeddedDatabaseBuilder()
                .setType(EmbeddedDatabaseType.H2)
                .generateUniqueName(true)
                .build();
    }

    @BeforeEach
    void createTable() {
        sql.execute("create table raftsman_outbox (seq int generated always as identity, job text)");
    }

    @AfterEach
    void dropDatabases() {
        database.shutdown();
        otherDatabase.shutdown();
    }

    private void record(Runnable test) {
        application.withBean(RecordingTransport.class, () -> transport).run(context -> {
            client = context.getBean(JobClient.class);
            test.run();
        });
    }

    private void submit(String taskId) {
        client.submit(Job.of("k").taskId(taskId));
    }

    private static void in(PlatformTransactionManager manager, int propagation, Consumer<TransactionStatus> work) {
        TransactionTemplate template = new TransactionTemplate(manager);
        template.setPropagationBehavior(propagation);
        template.executeWithoutResult(work);
    }

    private static void in(PlatformTransactionManager manager, Consumer<TransactionStatus> work) {
        in(manager, PROPAGATION_REQUIRED, work);
    }

    private List<String> rows() {
        return sql.query(
                "select job from raftsman_outbox order by seq",
                (row, number) -> Job.fromJson(row.getString(1)).taskId());
    }

    private List<String> directSubmits() {
        return transport.jobs().stream()
                .filter(job -> transport.transactionOf(job) == null)
                .map(Job::taskId)
                .toList();
    }

    private void assertSubmitFails(String reason) {
        assertThatThrownBy(() -> submit("rejected")).hasMessageContainingAll(SETTING, reason);
    }

    @Test
    void rowSharesTheOutcomeOfTheInnermostTransactionAndNeedsNoCluster() {
        application.run(context -> {
            client = context.getBean(JobClient.class);
            in(manager, outer -> {
                submit("rolled back");
                in(manager, PROPAGATION_REQUIRES_NEW, inner -> submit("own transaction"));
                outer.setRollbackOnly();
            });
            in(manager, outer -> {
                in(manager, PROPAGATION_NESTED, savepoint -> {
                    submit("rolled back to the savepoint");
                    savepoint.setRollbackOnly();
                });
                in(manager, joined -> submit("joined"));
                client.submitAll(List.of(Job.of("k").taskId("batch")));
            });
            in(otherManager, outer -> in(manager, inner -> submit("inside another database's")));
            assertThat(rows()).containsExactly("own transaction", "joined", "batch", "inside another database's");
        });
    }

    @Test
    void submitOutsideATransactionIsDirect() {
        record(() -> {
            submit("none");
            in(manager, PROPAGATION_SUPPORTS, none -> submit("supports"));
            in(manager, outer -> in(manager, PROPAGATION_NOT_SUPPORTED, none -> submit("suspended")));
            assertThat(directSubmits()).containsExactly("none", "supports", "suspended");
            assertThat(rows()).isEmpty();
        });
    }

    @Test
    void submitAfterTheCommitIsDirect() {
        TransactionSynchronization callbacks = new TransactionSynchronization() {
            @Override
            public int getOrder() {
                return HIGHEST_PRECEDENCE;
            }

            @Override
            public void beforeCommit(boolean readOnly) {
                submit("before the commit");
            }

            @Override
            public void afterCommit() {
                submit("after the commit");
            }

            @Override
            public void afterCompletion(int status) {
                submit("after the completion");
                in(manager, ended -> submit("joined too late"));
                in(manager, PROPAGATION_REQUIRES_NEW, next -> submit("next transaction"));
            }
        };
        record(() -> {
            in(manager, status -> TransactionSynchronizationManager.registerSynchronization(callbacks));
            assertThat(rows()).containsExactly("before the commit", "next transaction");
            assertThat(directSubmits()).containsExactly("after the commit", "after the completion", "joined too late");
        });
    }

    @Test
    void transactionThatCannotHoldTheRowFailsTheSubmit() {
        record(() -> {
            in(otherManager, other -> {
                // This binds a connection to the thread, which is not part of the transaction.
                assertThat(rows()).isEmpty();
                assertSubmitFails("does not include");
            });
            in(manager, outer -> in(otherManager, inner -> assertSubmitFails("does not include")));
            in(new DataSourceTransactionManager(database), status -> assertSubmitFails("not a bean"));
            TransactionTemplate readOnly = new TransactionTemplate(manager);
            readOnly.setReadOnly(true);
            readOnly.executeWithoutResult(status -> assertSubmitFails("read-only"));
            in(
                    manager,
                    outer -> in(
                            manager,
                            PROPAGATION_REQUIRES_NEW,
                            inner -> assertThatThrownBy(
                                            () -> client.inTransaction(outer).submit(Job.of("k")))
                                    .hasMessageContaining("not the current")));
            otherManager.setTransactionSynchronization(DataSourceTransactionManager.SYNCHRONIZATION_NEVER);
            in(manager, outer -> in(otherManager, inner -> assertSubmitFails("synchronization")));
            assertThat(rows()).isEmpty();
            assertThat(transport.jobs()).isEmpty();
        });
    }

    @Test
    void recordedJobIsInsertedAndCanRun() {
        application
                .withBean(RecordingTransport.class, () -> transport)
                .withBean(Greeter.class)
                .run(context -> {
                    client = context.getBean(JobClient.class);
                    in(manager, status -> {
                        client.submit(Job.of("greet").taskId("t").payload("Ann"));
                        assertThat(transport.transactionOf(transport.jobs().getFirst()))
                                .isSameAs(status);
                    });
                    assertThat(rows()).containsExactly("t");
                    JobTester tester = JobTester.of(context.getBean(TaskTracker.class));
                    assertThat(tester.run(transport.jobs().getFirst()).value()).isEqualTo("hello Ann");

                    sql.execute("drop table raftsman_outbox");
                    assertThatThrownBy(() -> in(manager, status -> submit("no table")))
                            .isInstanceOf(BadSqlGrammarException.class);
                    assertThat(transport.jobs()).hasSize(1);
                });
    }

    @Test
    void recordingApplicationNeedsNoDatabase() {
        empty.withBean(RecordingTransport.class, () -> transport).run(context -> {
            client = context.getBean(JobClient.class);
            submit("t");
            assertThat(directSubmits()).containsExactly("t");
        });
    }

    @Test
    void submitsAreDirectWithoutTheSetting() {
        application
                .withPropertyValues(SETTING + "=false")
                .withBean(RecordingTransport.class, () -> transport)
                .run(context -> {
                    client = context.getBean(JobClient.class);
                    in(manager, status -> submit("t"));
                    assertThat(directSubmits()).containsExactly("t");
                });
    }

    @Test
    void settingThatCannotTakeEffectFailsTheStartup() {
        assertStartupFails(empty, "DataSource");
        assertStartupFails(application.withBean("second", DataSource.class, () -> otherDatabase), "@Primary");
        assertStartupFails(application.withClassLoader(new FilteredClassLoader(JdbcTemplate.class)), "spring-jdbc");
        assertStartupFails(
                application.withBean(
                        JobClient.class,
                        () -> JobClient.builder().transport(transport).build()),
                "own JobClient");
        assertStartupFails(
                application.withBean(ReactiveTransactionManager.class, () -> mock(ReactiveTransactionManager.class)),
                "reactive");
    }

    private static void assertStartupFails(ApplicationContextRunner application, String reason) {
        application.run(context -> assertThat(context).getFailure().hasMessageContainingAll(SETTING, reason));
    }
}
