package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.raftsman.FakeJobTracker.RecordedRequest;
import io.github.raftsman.FakeJobTracker.Response;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** The fake JobTracker returns a job's task id as its job id. A batch waits until the test lets it go. */
@Timeout(30)
class SubmitBatcherTest {
    private static final String SUBMIT = "POST /v1/jobs";
    private static final String BATCH = "POST /v1/jobs/batch";
    private static final Duration LONG = Duration.ofHours(1);

    private final CompletableFuture<Void> released = new CompletableFuture<>();
    private FakeJobTracker server;
    private ApiClient api;
    private SubmitBatcher batcher;

    @BeforeEach
    void start() throws IOException {
        server = new FakeJobTracker();
        server.on(SUBMIT, request -> {
            String taskId = Json.text(request.body, "task_id", "");
            if (taskId.equals("blocker")) {
                released.join();
            }
            return taskId.equals("bad")
                    ? Response.error(403, "PERMISSION_DENIED", false)
                    : Response.ok(result(request.body));
        });
        server.on(BATCH, SubmitBatcherTest::accept);
        api = new ApiClient(Access.fromEnvironment().addresses(server.address()), LONG);
        batcher = new SubmitBatcher(api, LONG, LONG);
    }

    @AfterEach
    void stop() {
        released.complete(null);
        api.close();
        server.close();
    }

    @Test
    void concurrentSubmitsShareARequestAndKeepTheirOwnResultAndTrace() throws Exception {
        fillLane();
        List<Caller> callers = queue("a", "b", "c");
        released.complete(null);
        assertEquals(Arrays.asList("a", "b", "c"), jobIds(callers));
        assertEquals(1, server.requests.size());
        assertEquals(
                Json.write(Arrays.asList(job("a").json(), job("b").json(), job("c").json())),
                Json.write(server.requests.remove().body.get("jobs")));
    }

    @Test
    void otherGroupsAndRequestIdsDoNotWaitEvenOnAnInterruptedThread() throws Exception {
        fillLane();
        queue("waiting");
        assertEquals("a", new Caller(job("a").nodeGroup("other")).jobId());
        Thread.currentThread().interrupt();
        assertEquals("a", batcher.submit(job("a").json(), "own-key").get("job_id"));
        assertTrue(Thread.interrupted());
        assertEquals(SUBMIT, server.await(request -> "own-key".equals(request.key)).route);
    }

    @Test
    void submitWaitsOnlyForItsOwnGateKey() throws Exception {
        new Caller(job("blocker").gate("ledger").gateKey("x"));
        server.await("jobs");
        Caller sameKey = new Caller(job("a").gate("ledger").gateKey("x")).awaitQueued();
        assertEquals("b", new Caller(job("b").gate("ledger").gateKey("y")).jobId());
        assertEquals(1, server.requests.size());
        released.complete(null);
        assertEquals("a", sameKey.jobId());
    }

    @Test
    void batchStopsWaitingForSlowRequests() throws Exception {
        batcher = new SubmitBatcher(api, LONG);
        fillLane();
        assertEquals("a", new Caller(job("a")).jobId());
        assertEquals(1, server.requests.size());
    }

    @Test
    void secondBatchWaitsUnderLoad() throws Exception {
        CompletableFuture<Void> responds = stallLargeBatch();
        List<Caller> callers = queue("a", "b");
        responds.complete(null);
        assertEquals(Arrays.asList("a", "b"), jobIds(callers));
        assertEquals(2, Json.objects(server.await("jobs/batch").body, "jobs").size());
    }

    @Test
    void stalledBatchUnderLoadHoldsOthersBackOnlyBriefly() throws Exception {
        batcher = new SubmitBatcher(api, LONG);
        CompletableFuture<Void> responds = stallLargeBatch();
        assertEquals("a", new Caller(job("a")).jobId());
        responds.complete(null);
    }

    @Test
    void batchIsLimitedInSize() throws Exception {
        fillLane();
        String payload = String.join("", Collections.nCopies(20_000, "x"));
        Job large = job("a").payload(payload);
        int fitting = (256 << 10) / Json.write(large.json()).length();
        for (int i = 0; i <= fitting; i++) {
            new Caller(large).awaitQueued();
        }
        released.complete(null);
        assertEquals(
                fitting, Json.objects(server.await("jobs/batch").body, "jobs").size());
    }

    @Test
    void refusedJobGetsTheErrorOfALoneSubmit() throws Exception {
        assertOnlyBadJobFails();
        assertEquals(2, server.requests.size());
    }

    @Test
    void rejectedBatchIsSplit() throws Exception {
        server.on(BATCH, any -> Response.error(403, "PERMISSION_DENIED", false));
        assertOnlyBadJobFails();
    }

    @Test
    void busyBatchIsRepeatedWhole() throws Exception {
        assertRepeatedUnchanged(Response.error(429, "BUSY", true).with("x-raftsman-outcome", "not-applied"));
    }

    @Test
    void batchWithALostResponseIsRepeatedUnchanged() throws Exception {
        assertRepeatedUnchanged(null, Response.error(429, "BUSY", true).with("x-raftsman-outcome", "not-applied"));
    }

    @Test
    void batchIsRepeatedUnchangedAfterAProxyError() throws Exception {
        assertRepeatedUnchanged(new Response(502, "Bad Gateway"));
    }

    @Test
    void batchIsRepeatedUnchangedAfterAnIncompleteResponse() throws Exception {
        assertRepeatedUnchanged(Response.ok("{\"results\":[]}"));
    }

    @Test
    void rejectionAfterAnUnknownOutcomeIsUnknownForEveryCaller() throws Exception {
        respondToBatches(
                Response.error(504, "OUTCOME_UNKNOWN", true),
                Response.error(400, "INVALID_ARGUMENT", false),
                Response.error(400, "INVALID_ARGUMENT", false));
        fillLane();
        List<Caller> callers = queue("a", "b");
        released.complete(null);
        for (Caller caller : callers) {
            assertTrue(caller.failure(UnavailableException.class).maybeDone());
        }
    }

    @Test
    void interruptEndsOnlyTheRetriesOfItsOwnSubmit() throws Exception {
        server.on(BATCH, any -> Response.error(504, "OUTCOME_UNKNOWN", true));
        fillLane();
        List<Caller> callers = queue("a", "b", "c");
        released.complete(null);
        server.await("jobs/batch");
        for (Caller caller : callers.subList(1, 3)) {
            caller.thread.interrupt();
            assertTrue(caller.failure(UnavailableException.class).maybeDone());
            assertTrue(caller.wasInterrupted);
        }
        assertFalse(callers.get(0).task.isDone());
        server.on(BATCH, SubmitBatcherTest::accept);
        assertEquals("a", callers.get(0).jobId());
    }

    private void assertOnlyBadJobFails() throws Exception {
        fillLane();
        List<Caller> callers = queue("a", "bad", "c");
        released.complete(null);
        assertFalse(callers.remove(1).failure(AccessException.class).maybeDone());
        assertEquals(Arrays.asList("a", "c"), jobIds(callers));
    }

    private void assertRepeatedUnchanged(Response... failures) throws Exception {
        respondToBatches(failures);
        fillLane();
        List<Caller> callers = queue("a", "b");
        released.complete(null);
        assertEquals(Arrays.asList("a", "b"), jobIds(callers));
        assertEquals(failures.length + 1, server.requests.size());
        assertEquals(
                1,
                server.requests.stream()
                        .map(request -> request.key + request)
                        .distinct()
                        .count());
    }

    /** Scripts the first responses. Later batches are accepted. */
    private void respondToBatches(Response... responses) {
        AtomicInteger count = new AtomicInteger();
        server.on(BATCH, request -> {
            int index = count.getAndIncrement();
            return index < responses.length ? responses[index] : accept(request);
        });
    }

    /** Starts as many submits as may be in flight. Each is sent at once and alone. */
    private void fillLane() throws InterruptedException {
        for (int i = 0; i < 2; i++) {
            new Caller(job("blocker"));
            server.await("jobs");
        }
    }

    /** Leaves one large batch in flight, until the returned future is completed. A gate key makes its jobs queue. */
    private CompletableFuture<Void> stallLargeBatch() throws Exception {
        CompletableFuture<Void> responds = new CompletableFuture<>();
        server.on(BATCH, request -> {
            responds.join();
            return accept(request);
        });
        new Caller(job("blocker").gate("ledger"));
        server.await("jobs");
        for (int i = 0; i < SubmitQueue.LOADED_JOBS_MIN; i++) {
            new Caller(job("member").gate("ledger")).awaitQueued();
        }
        released.complete(null);
        server.await("jobs/batch");
        return responds;
    }

    private List<Caller> queue(String... taskIds) throws InterruptedException {
        List<Caller> callers = new ArrayList<>();
        for (String taskId : taskIds) {
            callers.add(new Caller(job(taskId)).awaitQueued());
        }
        return callers;
    }

    private static List<String> jobIds(List<Caller> callers) throws Exception {
        List<String> ids = new ArrayList<>();
        for (Caller caller : callers) {
            ids.add(caller.jobId());
        }
        return ids;
    }

    private static Job job(String taskId) {
        return Job.of("k").nodeGroup("g").taskId(taskId).payload("p").trace("trace-of-" + taskId, null);
    }

    private static Response accept(RecordedRequest batch) {
        return Response.ok(Json.objects(batch.body, "jobs").stream()
                .map(SubmitBatcherTest::result)
                .collect(Collectors.joining(",", "{\"results\":[", "]}")));
    }

    private static String result(Map<String, Object> job) {
        return job.get("task_id").equals("bad")
                ? "{\"outcome\":\"REFUSED\",\"refusal\":{\"reason\":\"PERMISSION_DENIED\"}}"
                : "{\"outcome\":\"ACCEPTED\",\"job_id\":\"" + job.get("task_id") + "\"}";
    }

    /** A thread that submits one job. */
    private final class Caller {
        final FutureTask<Map<String, Object>> task;
        final Thread thread;
        volatile boolean wasInterrupted;

        Caller(Job job) {
            task = new FutureTask<>(() -> {
                try {
                    return batcher.submit(job.json(), null);
                } finally {
                    wasInterrupted = Thread.currentThread().isInterrupted();
                }
            });
            thread = Threads.start("caller", task);
        }

        Caller awaitQueued() throws InterruptedException {
            while (thread.getState() != Thread.State.WAITING && thread.getState() != Thread.State.TIMED_WAITING) {
                assertFalse(task.isDone(), "the submit did not wait for a batch");
                Thread.sleep(1);
            }
            return this;
        }

        String jobId() throws Exception {
            return Json.text(task.get(20, TimeUnit.SECONDS), "job_id", "");
        }

        <E extends RaftsmanException> E failure(Class<E> type) {
            return assertInstanceOf(
                    type, assertThrows(ExecutionException.class, this::jobId).getCause());
        }
    }
}
