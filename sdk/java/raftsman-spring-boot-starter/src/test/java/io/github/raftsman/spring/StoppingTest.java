package io.github.raftsman.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobContext;
import io.github.raftsman.JobRunnerItem;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Stops a runner method inside blocking work, on the real cluster given by -Dtest.cluster. */
@EnabledIfSystemProperty(named = "test.cluster", matches = ".+")
@Timeout(120)
class StoppingTest {
    static class Campaign {
        final List<String> sent = new CopyOnWriteArrayList<>();
        final CountDownLatch started = new CountDownLatch(1);

        @JobRunnerItem("campaign")
        public void run(JobContext job) throws InterruptedException {
            for (String mail : List.of("first", "second")) {
                job.once(mail, () -> {
                    sent.add(mail);
                    started.countDown();
                    while (!job.isCancelled()) {
                        Thread.sleep(10);
                    }
                    Thread.sleep(100);
                });
            }
        }
    }

    static class Import {
        final List<String> events = new CopyOnWriteArrayList<>();
        final CountDownLatch started = new CountDownLatch(1);

        @JobRunnerItem("import")
        public void run(JobContext job) {
            TransactionSynchronizationManager.setActualTransactionActive(true);
            try {
                started.countDown();
                while (!Thread.currentThread().isInterrupted()) {
                    LockSupport.parkNanos(Duration.ofMillis(10).toNanos());
                }
                job.save("row", 1);
                events.add("committed");
            } finally {
                TransactionSynchronizationManager.setActualTransactionActive(false);
            }
            job.save("row", 2);
            events.add("continued");
        }
    }

    private static ApplicationContextRunner worker(String group) {
        return new ApplicationContextRunner()
                .withConfiguration(AutoConfigurations.of(RaftsmanAutoConfiguration.class))
                .withPropertyValues(
                        "raftsman.addr=" + System.getProperty("test.cluster"),
                        "raftsman.tasktracker.node-group=" + group);
    }

    @Test
    void saveThrowsTheStopOnlyOutsideATransaction() {
        Import rows = new Import();
        worker("stopping-import").withBean(Import.class, () -> rows).run(context -> {
            var job = context.getBean(JobClient.class).submit(Job.of("import").nodeGroup("stopping-import"));
            rows.started.await();
            job.cancel("the import is withdrawn");
            job.result(Duration.ofSeconds(60));
        });
        assertThat(rows.events).containsExactly("committed");
    }

    @Test
    void runningWorkIsStoredInsteadOfInterruptedAndNoOtherStarts() {
        Campaign campaign = new Campaign();
        worker("stopping").withBean(Campaign.class, () -> campaign).run(context -> {
            JobClient client = context.getBean(JobClient.class);
            var job = client.submit(Job.of("campaign").nodeGroup("stopping"));
            campaign.started.await();
            job.cancel("the campaign is withdrawn");
            String runId = job.result(Duration.ofSeconds(60)).runId();
            assertThat(client.run(runId).checkpoints().checkpoints()).hasSize(1);
        });
        assertThat(campaign.sent).containsExactly("first");
    }
}
