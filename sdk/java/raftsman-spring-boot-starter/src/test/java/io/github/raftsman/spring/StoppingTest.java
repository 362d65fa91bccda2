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
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;

/** Stops a runner method inside blocking work, on the real cluster given by -Dtest.cluster. */
@EnabledIfSystemProperty(named = "test.cluster", matches = ".+")
@Timeout(120)
class StoppingTest {
    static class Campaign {
        final List<String> sent = new CopyOnWriteArrayList<>();
        final CountDownLatch started = new CountDownLatch(2);
        final CountDownLatch stopped = new CountDownLatch(1);

        /** The campaign must not look for its stop, so a job that is cancelled later shows that the worker knows. */
        @JobRunnerItem("witness")
        public void witness() throws InterruptedException {
            try {
                started.countDown();
                new CountDownLatch(1).await();
            } finally {
                stopped.countDown();
            }
        }

        @JobRunnerItem("campaign")
        public void run(JobContext job) throws InterruptedException {
            for (String mail : List.of("first", "second")) {
                job.once(mail, () -> {
                    sent.add(mail);
                    started.countDown();
                    stopped.await();
                    Thread.sleep(100);
                });
            }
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
    void runningWorkIsStoredInsteadOfInterruptedAndNoOtherStarts() {
        Campaign campaign = new Campaign();
        worker("stopping").withBean(Campaign.class, () -> campaign).run(context -> {
            JobClient client = context.getBean(JobClient.class);
            var job = client.submit(Job.of("campaign").nodeGroup("stopping"));
            var witness = client.submit(Job.of("witness").nodeGroup("stopping"));
            campaign.started.await();
            job.cancel("the campaign is withdrawn");
            witness.cancel("the campaign is withdrawn");
            String runId = job.result(Duration.ofSeconds(60)).runId();
            assertThat(client.run(runId).checkpoints().checkpoints()).hasSize(1);
        });
        assertThat(campaign.sent).containsExactly("first");
    }
}
