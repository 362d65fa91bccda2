package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.raftsman.TypedJobsTest.Order;
import io.github.raftsman.testing.DevCluster;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import java.util.function.Function;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;

/** Tests typed jobs and schedules against the real cluster given by -Dtest.cluster. */
@EnabledIfSystemProperty(named = "test.cluster", matches = ".+")
@Timeout(60)
class TypedClusterTest {
    private final String group = "typed-" + UUID.randomUUID();
    private final JobClient client = JobClient.connect(System.getProperty("test.cluster"));
    private final TaskTracker.Builder worker = TaskTracker.builder(group)
            .addresses(System.getProperty("test.cluster"))
            .stopsWithProcess(false);

    @AfterEach
    void stop() {
        client.close();
    }

    @Test
    void valuesOfEveryShapeSurviveTheCluster() {
        JobDefinition<UUID, UUID> ids =
                JobDefinition.of("id", UUID.class, UUID.class).defaults(job -> job.nodeGroup(group));
        JobDefinition<Integer, String> text =
                JobDefinition.of("text", Integer.class, String.class).defaults(job -> job.nodeGroup(group));
        worker.runner(TypedJobsTest.SUM, (orders, job) -> orders.isEmpty() ? null : orders.get(1))
                .runner(ids, (id, job) -> id)
                .runner(text, (number, job) -> number == null ? "\"quoted\"" : "No. " + number);
        try (TaskTracker tracker = worker.start()) {
            JobDefinition<List<Order>, Order> sum =
                    TypedJobsTest.SUM.defaults(job -> job.nodeGroup(tracker.nodeGroup()));
            TypedHandle<Order> second = client.submit(sum, Arrays.asList(Order.of(1), Order.of(2)), Job::noGate);
            assertEquals(2, client.job(sum, second.jobId()).get().cents);
            assertNull(client.submit(sum, Collections.emptyList()).get());
            UUID id = UUID.randomUUID();
            assertEquals(id, client.submit(ids, id).get());
            assertEquals("No. 7", client.submit(text, 7).get());
            assertEquals("\"quoted\"", client.submit(text, null).get());
        }
    }

    public static class Uploads {
        final BlockingQueue<String> failures = new LinkedBlockingQueue<>();

        @JobRunnerItem(value = "upload", reclaimsMax = 1)
        public void convert(Order order) {
            throw new IllegalStateException("no codec");
        }

        @JobFailureHandler("upload")
        public void markFailed(Order order, RunFailure failure) {
            failures.add(order.cents + " " + failure.cause() + " " + failure.jobId());
        }
    }

    @Test
    void annotatedFailureHandlerGetsThePayloadOfAFailedSubmit() throws InterruptedException {
        Uploads uploads = new Uploads();
        JobClient.Builder submitter = JobClient.builder().addresses(System.getProperty("test.cluster"));
        try (TaskTracker tracker = worker.runners(uploads).start();
                JobClient knowing = submitter.defaultsOf(Uploads.class).build()) {
            JobDefinition<Order, Void> upload = JobDefinition.of("upload", Order.class, Void.class);
            String jobId = knowing.submit(upload, Order.of(7), job -> job.nodeGroup(tracker.nodeGroup()))
                    .jobId();
            assertEquals("7 RETRIES_EXHAUSTED " + jobId, uploads.failures.take());
        }
    }

    @Test
    void fixtureExplainsAMissingProgram() {
        assertTrue(assertThrows(UncheckedIOException.class, () -> DevCluster.start("./no-such-raftsman"))
                .getMessage()
                .contains("set RAFTSMAN_BINARY"));
    }

    @Test
    void replicasAndRestartsLeaveAScheduleAsItIs() throws InterruptedException {
        Semaphore registered = new Semaphore(0);
        worker.runner("other", job -> null)
                .schedule("tick", Job.of("tick").repeat(Duration.ofHours(1)))
                .middleware(new JobMiddleware() {
                    @Override
                    public List<SubmittedJob> submit(List<Job> jobs, Function<List<Job>, List<SubmittedJob>> next) {
                        List<SubmittedJob> submitted = next.apply(jobs);
                        registered.release();
                        return submitted;
                    }
                });
        try (TaskTracker first = worker.identity("a").start();
                TaskTracker second = worker.identity("b").start()) {
            registered.acquire(2);
            JobHandle tick = client.task(group, "tick");
            // No TaskTracker executes this kind, so the first run stays due.
            JobStatus before = tick.status();
            while (before.state() != JobState.READY) {
                Thread.sleep(10);
                before = tick.status();
            }
            first.restart();
            registered.acquire();
            JobStatus after = tick.status();
            assertEquals(1, after.revision());
            assertEquals(JobState.READY, after.state());
            assertEquals(before.runId(), after.runId());
            assertEquals(before.nextTime(), after.nextTime());
            tick.suspend("by an operator");
            second.restart();
            registered.acquire();
            assertEquals(JobState.SUSPENDED, tick.status().state());
            tick.cancel();
        }
    }
}
