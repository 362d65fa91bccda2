package io.github.raftsman.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobContext;
import io.github.raftsman.JobRunnerItem;
import java.io.IOException;
import java.time.Duration;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionStatus;

/** Tests how the transaction of a runner ends after a checked exception. A run timeout stops the runners. */
@EnabledIfSystemProperty(named = "test.cluster", matches = ".+")
@Timeout(60)
class StopRollbackTest {
    @EnableTransactionManagement
    static class Proxies {}

    static class Transfers {
        @Transactional
        @JobRunnerItem("stopped")
        public void stopped() throws InterruptedException {
            new CountDownLatch(1).await();
        }

        @Transactional
        @JobRunnerItem("checkpointed")
        public void checkpointed(JobContext job) throws InterruptedException {
            job.save("row", "1");
            new CountDownLatch(1).await();
        }

        @Transactional
        @JobRunnerItem("looping")
        public void looping(JobContext job) {
            job.save("row", "1");
            while (!job.isCancelled()) {
                LockSupport.parkNanos(Duration.ofMillis(10).toNanos());
            }
            job.save("row", "2");
        }

        @Transactional(noRollbackFor = InterruptedException.class)
        @JobRunnerItem("exempt")
        public void exempt() throws InterruptedException {
            new CountDownLatch(1).await();
        }

        @Transactional
        @JobRunnerItem("failed")
        public void failed() throws IOException {
            throw new IOException("declined");
        }
    }

    static class Transactions extends AbstractPlatformTransactionManager {
        final BlockingQueue<String> ends = new LinkedBlockingQueue<>();

        @Override
        protected Object doGetTransaction() {
            return new Object();
        }

        @Override
        protected void doBegin(Object transaction, TransactionDefinition definition) {}

        @Override
        protected void doCommit(DefaultTransactionStatus status) {
            ends.add("commit");
        }

        @Override
        protected void doRollback(DefaultTransactionStatus status) {
            ends.add("rollback");
        }
    }

    @ParameterizedTest
    @CsvSource({
        "stopped, 1, rollback",
        "checkpointed, 3, commit",
        "looping, 3, commit",
        "exempt, 1, commit",
        "failed, 60, commit"
    })
    void onlyAStopWithoutCheckpointsRollsBack(String kind, int timeoutSeconds, String expected) {
        String group = "stop-" + UUID.randomUUID();
        new ApplicationContextRunner()
                .withConfiguration(AutoConfigurations.of(RaftsmanAutoConfiguration.class))
                .withUserConfiguration(Proxies.class, Transfers.class, Transactions.class)
                .withPropertyValues(
                        "raftsman.addr=" + System.getProperty("test.cluster"),
                        "raftsman.tasktracker.checkpoints-in-transaction=store",
                        "raftsman.tasktracker.wait-for-ready=false",
                        "raftsman.tasktracker.node-group=" + group)
                .run(context -> {
                    Job job = Job.of(kind).nodeGroup(group).timeout(Duration.ofSeconds(timeoutSeconds));
                    context.getBean(JobClient.class).submit(job);
                    assertThat(context.getBean(Transactions.class).ends.take()).isEqualTo(expected);
                });
    }
}
