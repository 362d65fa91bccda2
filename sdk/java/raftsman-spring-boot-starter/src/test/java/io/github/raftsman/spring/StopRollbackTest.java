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

/** Tests how the transaction of a runner ends after a checked exception. A cancel stops the runners. */
@EnabledIfSystemProperty(named = "test.cluster", matches = ".+")
@Timeout(120)
class StopRollbackTest {
    @EnableTransactionManagement
    static class Proxies {}

    static class Transfers {
        final CountDownLatch readyToStop = new CountDownLatch(1);

        @Transactional
        @JobRunnerItem("stopped")
        public void stopped() throws InterruptedException {
            readyToStop.countDown();
            new CountDownLatch(1).await();
        }

        @Transactional
        @JobRunnerItem("checkpointed")
        public void checkpointed(JobContext job) throws InterruptedException {
            job.save("row", "1");
            readyToStop.countDown();
            new CountDownLatch(1).await();
        }

        @Transactional
        @JobRunnerItem("looping")
        public void looping(JobContext job) {
            job.save("row", "1");
            readyToStop.countDown();
            while (!job.isCancelled()) {
                LockSupport.parkNanos(Duration.ofMillis(10).toNanos());
            }
            job.save("row", "2");
        }

        @Transactional(noRollbackFor = InterruptedException.class)
        @JobRunnerItem("exempt")
        public void exempt() throws InterruptedException {
            readyToStop.countDown();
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
    @CsvSource({"stopped, rollback", "checkpointed, commit", "looping, commit", "exempt, commit", "failed, commit"})
    void onlyAStopWithoutCheckpointsRollsBack(String kind, String expected) {
        Transfers transfers = new Transfers();
        String group = "stop-" + UUID.randomUUID();
        new ApplicationContextRunner()
                .withConfiguration(AutoConfigurations.of(RaftsmanAutoConfiguration.class))
                .withUserConfiguration(Proxies.class, Transactions.class)
                .withBean(Transfers.class, () -> transfers)
                .withPropertyValues(
                        "raftsman.addr=" + System.getProperty("test.cluster"),
                        "raftsman.tasktracker.checkpoints-in-transaction=store",
                        "raftsman.tasktracker.wait-for-ready=false",
                        "raftsman.tasktracker.node-group=" + group)
                .run(context -> {
                    JobClient client = context.getBean(JobClient.class);
                    var job = client.submit(Job.of(kind).nodeGroup(group));
                    if (!kind.equals("failed")) {
                        transfers.readyToStop.await();
                        job.cancel("the transfer is withdrawn");
                    }
                    assertThat(context.getBean(Transactions.class).ends.take()).isEqualTo(expected);
                });
    }
}
