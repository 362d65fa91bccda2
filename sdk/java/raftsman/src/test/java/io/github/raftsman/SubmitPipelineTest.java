package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.function.Function;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Tests default options, middleware and trace propagation by what a JobTracker receives. */
class SubmitPipelineTest {
    private static final String TRACE = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01";

    private final FakeJobTracker cluster = new FakeJobTracker();
    private final JobClient.Builder builder = JobClient.builder().addresses(cluster.address());
    private final List<String> calls = new ArrayList<>();

    SubmitPipelineTest() throws IOException {
        String accepted = "{\"job_id\":\"1.0\",\"outcome\":\"ACCEPTED\"}";
        cluster.on("POST /v1/jobs", any -> FakeJobTracker.Response.ok(accepted));
        cluster.on("POST /v1/jobs/batch", any -> FakeJobTracker.Response.ok("{\"results\":[" + accepted + "]}"));
    }

    @AfterEach
    void stop() {
        cluster.close();
    }

    static class Export {
        @JobRunnerItem(
                value = "export",
                retries = 5,
                backoff = "1s",
                backoffMax = "1m",
                timeout = "2m",
                gate = "exports",
                gateConcurrency = 4)
        void export() {}
    }

    private String sent(String field) throws InterruptedException {
        return Json.write(cluster.await("jobs").body.get(field));
    }

    @Test
    void outboxRowIsTheBodyOfASubmit() throws InterruptedException {
        builder.defaultsOf(Export.class).middleware(new JobMiddleware() {
            @Override
            public List<SubmittedJob> submit(List<Job> jobs, Function<List<Job>, List<SubmittedJob>> next) {
                return next.apply(Collections.singletonList(jobs.get(0).param("tenant", "acme")));
            }
        });
        try (JobClient client = builder.build()) {
            Job job = Job.of("export").taskId("t").payload("text");
            String row = client.outboxJson(job);
            client.submit(job);
            assertEquals(cluster.await("jobs").body, Json.read(row));
            assertEquals("acme", Job.fromJson(row).params().get("tenant"));
        }
    }

    @Test
    void optionsOverrideAnnotationDefaultsFieldByField() throws InterruptedException {
        Job export = Job.of("export");
        try (JobClient client = builder.defaultsOf(Export.class).build()) {
            client.submit(export.retries(1));
            assertEquals(
                    "{\"retries_max\":1,\"exponential\":{\"initial\":\"1000ms\",\"max\":\"60000ms\"}}", sent("retry"));
            client.submit(export.retryDelay(Duration.ofSeconds(3)));
            assertEquals("{\"fixed\":\"3000ms\",\"retries_max\":5}", sent("retry"));
            client.submit(export.gateKey("acme"));
            assertEquals("{\"key\":\"acme\",\"name\":\"exports\",\"limits\":{\"concurrency\":4}}", sent("gate"));
            client.submit(export.gate("other"));
            assertNull(Json.object(cluster.await("jobs").body, "gate").get("limits"));
            client.submit(export.noGate());
            assertEquals("null", sent("gate"));
            client.submit(JobDefinition.of("export", Void.class, Void.class), null);
            assertEquals("\"120000ms\"", sent("run_timeout"));
            client.submit(Job.of("another"));
            assertEquals("null", sent("retry"));
        }
    }

    private JobMiddleware named(String name) {
        return new JobMiddleware() {
            @Override
            public Job beforeSubmit(Job job) {
                if (job.kind().equals("forbidden")) {
                    throw new IllegalArgumentException(name);
                }
                return job.owner(job.owner() + name);
            }

            @Override
            public Result execute(JobContext job, JobRunner next) throws Exception {
                calls.add(name);
                Result result = next.run(job);
                calls.add(name + ' ' + result.action());
                return result;
            }
        };
    }

    @Test
    void middlewareWrapsEveryWayToSubmit() throws InterruptedException {
        try (JobClient client =
                builder.middleware(named("a")).middleware(named("b")).build()) {
            assertThrows(
                    IllegalArgumentException.class,
                    () -> client.submitAll(Arrays.asList(Job.of("k"), Job.of("forbidden"))));
            assertTrue(cluster.requests.isEmpty());
            client.submit(Job.of("k"));
            assertEquals("\"ab\"", sent("owner"));
            client.submit(TypedJobsTest.SUM, Collections.emptyList(), job -> job, "key");
            assertEquals("\"ab\"", sent("owner"));
            client.submitAll(Collections.singleton(Job.of("k")));
            assertEquals(
                    "ab",
                    Json.objects(cluster.await("jobs/batch").body, "jobs")
                            .get(0)
                            .get("owner"));
        }
    }

    @Test
    void firstExecutionMiddlewareIsOutermost() {
        JobTester.of(TaskTracker.builder("g")
                        .middleware(named("a"))
                        .runner(job -> null)
                        .middleware(named("b")))
                .run(Job.of("k"));
        assertEquals(Arrays.asList("a", "b", "b EXECUTE_SUCCESS", "a EXECUTE_SUCCESS"), calls);
    }

    @Test
    void jobPassesItsTraceOn() throws InterruptedException {
        try (JobClient client = builder.build()) {
            JobRunner parent = job -> {
                client.submit(Job.of("child"));
                client.submit(Job.of("child").trace("own", null));
                return null;
            };
            JobTester.of(TaskTracker.builder("g").runner(parent))
                    .run(Job.of("k").trace(TRACE, "a=1"))
                    .value();
            client.submit(Job.of("unrelated"));
            assertEquals("{\"traceparent\":\"" + TRACE + "\",\"tracestate\":\"a=1\"}", sent("trace"));
            assertEquals("{\"traceparent\":\"own\"}", sent("trace"));
            assertEquals("null", sent("trace"));
        }
    }

    @Test
    void invalidRequestIdIsNotSent() {
        try (JobClient client = builder.build()) {
            assertThrows(InvalidRequestException.class, () -> client.submit(Job.of("k"), "two\nlines"));
            assertTrue(cluster.requests.isEmpty());
        }
    }
}
