package io.github.raftsman.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.raftsman.FailureHook;
import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobContext;
import io.github.raftsman.JobCron;
import io.github.raftsman.JobFailure;
import io.github.raftsman.JobRunnerItem;
import io.github.raftsman.JobState;
import io.github.raftsman.PermanentFailureException;
import io.github.raftsman.RecordingTransport;
import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.availability.ApplicationAvailabilityBean;
import org.springframework.boot.availability.LivenessState;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;

/** Tests an application that serves several node groups. */
@Timeout(120)
@ExtendWith(OutputCaptureExtension.class)
class FurtherGroupsTest {
    private static final String GROUPS = "raftsman.tasktracker.groups.";

    private final ApplicationContextRunner application =
            UnreachableCluster.application().withBean(Jobs.class);

    static class Jobs {
        final Semaphore started = new Semaphore(0);
        final Semaphore draining = new Semaphore(0);
        final Semaphore mayEnd = new Semaphore(0);

        @JobRunnerItem("group")
        public String group(JobContext job) {
            return job.nodeGroup();
        }

        @JobRunnerItem(value = "digest", nodeGroup = "${mail:spring-mail}")
        @JobCron(fixedDelay = "1h")
        public void digest() {
            throw new PermanentFailureException("no recipients");
        }

        @JobRunnerItem("long")
        public void runUntilAllDrain(JobContext job) throws InterruptedException {
            started.release();
            Awaitility.await().atMost(Duration.ofMinutes(1)).until(job::isDraining);
            draining.release();
            mayEnd.acquire();
        }
    }

    @Test
    @EnabledIfSystemProperty(named = "test.cluster", matches = ".+")
    void groupsRunTheirJobsAndSchedulesAndDrainTogether(@TempDir Path results, CapturedOutput output) {
        String id = UUID.randomUUID().toString();
        List<String> groups = List.of("main-" + id, "mail-" + id, "media.v2_" + id);
        BlockingQueue<JobFailure> failures = new LinkedBlockingQueue<>();
        application
                .withBean(FailureHook.class, () -> failures::add)
                .withBean(SimpleMeterRegistry.class)
                .withPropertyValues(
                        "raftsman.addr=" + System.getProperty("test.cluster"),
                        "raftsman.tasktracker.drain-timeout=2m",
                        "raftsman.tasktracker.identity=w1",
                        "raftsman.tasktracker.results-dir=" + results,
                        "raftsman.tasktracker.node-group=" + groups.get(0),
                        "mail=" + groups.get(1),
                        GROUPS + groups.get(1) + ".concurrency=20",
                        GROUPS + groups.get(2) + ".concurrency=2")
                .run(context -> {
                    JobClient client = context.getBean(JobClient.class);
                    Jobs jobs = context.getBean(Jobs.class);
                    assertThat(failures.take().job().nodeGroup()).isEqualTo(groups.get(1));
                    for (int round = 0; round < 2; round++) {
                        for (String group : groups) {
                            assertThat(client.submit(Job.of("group").nodeGroup(group))
                                            .result()
                                            .text())
                                    .isEqualTo(group);
                        }
                        assertThat(groups.stream()
                                        .map(group -> client.group(group)
                                                .workers()
                                                .get(0)
                                                .slots()))
                                .containsExactly(4, 20, 2);
                        var health =
                                context.getBean(RaftsmanHealthIndicator.class).health();
                        assertThat(health.getStatus().getCode()).isEqualTo("UP");
                        assertThat(health.getDetails().get("groups").toString()).contains(groups.subList(1, 3));

                        var running = groups.stream()
                                .map(group -> client.submit(Job.of("long").nodeGroup(group)))
                                .toList();
                        jobs.started.acquire(3);
                        CompletableFuture<Void> stopped = CompletableFuture.runAsync(context::stop);
                        jobs.draining.acquire(3);
                        jobs.mayEnd.release(3);
                        stopped.join();
                        assertThat(running).allMatch(job -> job.status().state() == JobState.SUCCEEDED);
                        context.start();
                    }
                    assertThat(context.getBean(SimpleMeterRegistry.class)
                                    .find("raftsman.tasktracker.running")
                                    .gauges())
                            .hasSize(3);
                    assertThat(results.resolve("group-" + groups.get(1))).isDirectory();
                });
        assertThat(output).doesNotContain("belongs to node group " + groups.get(1));
    }

    @Test
    void failureOfAFurtherGroupBreaksLiveness() {
        application
                .withBean(ApplicationAvailabilityBean.class)
                .withPropertyValues(GROUPS + "fragile.concurrency=1", "local.server.port=0")
                .run(context -> {
                    Thread.getAllStackTraces().keySet().stream()
                            .filter(thread -> thread.getName().equals("raftsman-fragile-watch"))
                            .forEach(Thread::interrupt);
                    var availability = context.getBean(ApplicationAvailabilityBean.class);
                    Awaitility.await()
                            .atMost(Duration.ofMinutes(1))
                            .until(() -> availability.getState(LivenessState.class) == LivenessState.BROKEN);
                });
    }

    @Test
    void unservedGroupIsNamed(CapturedOutput output) {
        application
                .withPropertyValues("mail=unserved")
                .run(context -> Awaitility.await()
                        .atMost(Duration.ofMinutes(1))
                        .until(() -> output.getAll().contains(GROUPS + "unserved.concurrency")));
    }

    @Test
    void groupWithoutAConcurrencyFailsStartup() {
        for (String property : List.of("mail.threads=3", "mail=3", "mail.concurrency=many")) {
            application
                    .withPropertyValues(GROUPS + property)
                    .run(context -> assertThat(context).getFailure().hasMessageContaining(GROUPS + "NAME.concurrency"));
        }
    }

    @Test
    void recordingTransportBeanRecordsSubmitsAndStartsNoGroup() {
        application
                .withUserConfiguration(RecordingTransport.class)
                .withPropertyValues("raftsman.tasktracker.node-group=recorded", GROUPS + "recorded-too.concurrency=1")
                .run(context -> {
                    context.getBean(JobClient.class).submit(Job.of("digest"));
                    assertThat(context.getBean(RecordingTransport.class).jobs())
                            .extracting(Job::nodeGroup)
                            .containsExactly("spring-mail");
                    assertThat(Thread.getAllStackTraces().keySet())
                            .noneMatch(thread -> thread.getName().startsWith("raftsman-recorded"));
                });
    }
}
