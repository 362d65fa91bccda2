package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.raftsman.FakeJobTracker.Response;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests batches and failures of {@code emit} against a scripted JobTracker. */
@Timeout(60)
class WorkflowTest {
    private final List<Map<String, Object>> emits = new CopyOnWriteArrayList<>();
    private FakeJobTracker jobTracker;

    @BeforeEach
    void start() throws IOException {
        jobTracker = new FakeJobTracker();
    }

    @AfterEach
    void stop() {
        jobTracker.close();
    }

    private Map<String, Object> run(JobRunner runner) throws InterruptedException {
        jobTracker.push("7", "k", ",\"parent\":{\"step\":\"s\"},\"params\":{\"shard.index\":\"2\"}");
        TaskTracker tracker = TaskTracker.builder("trade")
                .addresses(jobTracker.address())
                .stopsWithProcess(false)
                .runner("k", runner)
                .start();
        try {
            return jobTracker.awaitResult();
        } finally {
            tracker.close();
        }
    }

    @Test
    void stepsAreEncoded() throws InterruptedException {
        jobTracker.on("POST /v1/jobs", any -> Response.ok("{\"job_id\":\"1.0\",\"outcome\":\"ACCEPTED\"}"));
        Job workflow = Job.workflow(Step.of("a"), Step.of("b", "k").shards(2).itemsFrom("a"));
        try (JobClient client = JobClient.connect(jobTracker.address())) {
            assertEquals("1.0", client.submit(workflow).jobId());
        }
        assertEquals(
                "[{\"name\":\"a\",\"kind\":\"a\"},{\"name\":\"b\",\"kind\":\"k\",\"items_from\":\"a\"}]",
                Json.write(jobTracker.await("jobs").body.get("steps")));
    }

    @Test
    void workflowWithoutStepsIsRejected() {
        assertThrows(InvalidRequestException.class, Job::workflow);
    }

    @Test
    void itemsAreRetriedInNumberedBatchesBeforeTheSteps() throws InterruptedException {
        jobTracker.on("POST /v1/emit", request -> {
            emits.add(request.body);
            return emits.size() == 1 ? Response.error(429, "BUSY", true) : Response.ok("{\"items\":0}");
        });
        Map<String, Object> result = run(job -> {
            job.emit(Collections.nCopies(1_001, "x"));
            assertEquals(2, emits.size());
            job.emit(Collections.nCopies(2, Item.of(new byte[600_000]).key("big"))
                    .iterator());
            return Result.steps(Step.of("resize").eachItem());
        });
        assertEquals("EXECUTE_SUCCESS", result.get("action"));
        List<String> batches = new ArrayList<>();
        emits.forEach(emit -> batches.add(
                emit.get("first") + "+" + Json.objects(emit, "items").size()));
        assertEquals(Arrays.asList("0+1000", "0+1000", "1000+2", "1002+1", "1003+0"), batches);
        assertEquals(true, Json.objects(emits.get(4), "steps").get(0).get("each_item"));
    }

    @Test
    void runnerThatSwallowsARejectionFails() throws InterruptedException {
        jobTracker.on("POST /v1/emit", any -> Response.error(412, "WORKFLOW_REJECTED", false));
        CaughtErrors caught = new CaughtErrors();
        Map<String, Object> result = run(job -> {
            caught.swallow(() -> job.emit(Collections.nCopies(1_001, "x")));
            return Result.success();
        });
        caught.assertTypes(ConflictException.class);
        assertEquals("EXECUTE_FAILED", result.get("action"));
    }

    @Test
    void stopRequestEndsTheRetries() throws InterruptedException {
        jobTracker.on("POST /v1/emit", any -> {
            jobTracker.stop("7", "enough");
            return Response.error(503, "NO_LEADER", true);
        });
        Map<String, Object> result = run(job -> Result.steps(Step.of("a")));
        assertEquals("EXECUTE_EXCEPTION", result.get("action"));
        assertTrue(Json.text(result, "error", "").startsWith("cannot emit"));
    }

    @Test
    void inputsArePagedLazily() throws InterruptedException {
        AtomicInteger pages = new AtomicInteger();
        jobTracker.on("POST /v1/inputs", request -> {
            pages.incrementAndGet();
            String token = Json.text(request.body, "page_token", "").isEmpty() ? "next" : "";
            return Response.ok(
                    "{\"inputs\":[{\"state\":\"SUCCEEDED\",\"result\":[1.10]}],\"next_page_token\":\"" + token + "\"}");
        });
        Map<String, Object> result = run(job -> {
            StringBuilder seen = new StringBuilder(job.step() + job.shardIndex());
            for (Input input : job.inputs("map")) {
                seen.append(input.text()).append(pages.get());
            }
            return Result.success(seen.toString());
        });
        assertEquals("s2[1.10]1[1.10]2", new String(Json.bytes(result, "result"), StandardCharsets.UTF_8));
    }
}
