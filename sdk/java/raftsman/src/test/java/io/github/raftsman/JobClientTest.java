package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTimeoutPreemptively;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.raftsman.FakeJobTracker.RecordedRequest;
import io.github.raftsman.FakeJobTracker.Response;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Deque;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

class JobClientTest {
    private static final String SUBMIT = "POST /v1/jobs";
    private static final String SUBSCRIBE = "GET /v1/leadership";
    private static final Response ACCEPTED =
            Response.ok("{\"job_id\":\"42.0\",\"outcome\":\"ACCEPTED\",\"revision\":1}");

    private FakeJobTracker one;
    private FakeJobTracker other;
    private JobClient client;

    @BeforeEach
    void start() throws IOException {
        one = new FakeJobTracker();
        other = new FakeJobTracker();
        // The client subscribes whenever an attempt is slow, which depends on the load of the machine.
        one.ignore(SUBSCRIBE);
        other.ignore(SUBSCRIBE);
        client = JobClient.builder()
                .addresses(one.address() + "," + other.address())
                .requestTimeout(Duration.ofSeconds(10))
                .build();
    }

    @AfterEach
    void stop() {
        client.close();
        one.close();
        other.close();
    }

    /**
     * Scripts one sequence of responses for both JobTrackers. The last one repeats, and status 0 drops the connection.
     */
    private void respondWith(String call, Response... responses) {
        Deque<Response> remaining = new ArrayDeque<>(Arrays.asList(responses));
        for (FakeJobTracker jobTracker : Arrays.asList(one, other)) {
            jobTracker.on(call, any -> {
                synchronized (remaining) {
                    Response next = remaining.size() > 1 ? remaining.remove() : remaining.peek();
                    return next.status == 0 ? null : next;
                }
            });
        }
    }

    @Test
    void generatedTaskIdsAndKeysAscend() {
        respondWith(SUBMIT, ACCEPTED);
        long startMs = System.currentTimeMillis();
        client.submit(Job.of("k"));
        RecordedRequest submit = (one.requests.isEmpty() ? other : one).requests.remove();
        List<String> ids = new ArrayList<>(Arrays.asList(submit.key, Json.text(submit.body, "task_id", "")));
        ids.sort(null);
        for (int i = 0; i < 10_000; i++) {
            ids.add(Json.text(Job.of("k").withDefaults(null).json(), "task_id", ""));
        }
        String previous = "";
        for (String id : ids) {
            UUID uuid = UUID.fromString(id);
            assertEquals(Arrays.asList(id, 7, 2), Arrays.asList(uuid.toString(), uuid.version(), uuid.variant()));
            assertTrue(uuid.getMostSignificantBits() >>> 16 >= startMs, id);
            assertTrue(id.compareTo(previous) > 0, id + " follows " + previous);
            previous = id;
        }
    }

    @Test
    void submitReportsUnchangedJob() {
        String replaced = "{\"job_id\":\"1.0\",\"outcome\":\"REPLACED\"";
        respondWith("POST /v1/jobs", Response.ok(replaced + ",\"unchanged\":true}"), Response.ok(replaced + "}"));
        assertTrue(client.submit(Job.of("k")).isUnchanged());
        assertFalse(client.submit(Job.of("k")).isUnchanged());
    }

    @Test
    void requestIsRetriedUnchangedOnTheNextJobTracker() throws InterruptedException {
        Response broken = new Response(0, "");
        respondWith(
                SUBMIT,
                broken,
                Response.error(503, "NO_LEADER", true),
                Response.error(504, "DEADLINE_EXCEEDED", true),
                ACCEPTED);
        SubmittedJob job = client.submit(Job.of("k").payload("订单"));
        assertEquals("42.0", job.jobId());
        assertEquals(Outcome.ACCEPTED, job.outcome());
        List<RecordedRequest> all = Arrays.asList(
                one.await(any -> true), other.await(any -> true), one.await(any -> true), other.await(any -> true));
        for (RecordedRequest each : all) {
            assertEquals(all.get(0).key, each.key);
            assertEquals(all.get(0).body, each.body);
        }
        client.submit(Job.of("k"));
        RecordedRequest next = one.requests.isEmpty() ? other.await(any -> true) : one.await(any -> true);
        assertNotEquals(all.get(0).key, next.key);
    }

    @Test
    void retryAfterHeaderIsHonored() {
        respondWith(SUBMIT, Response.error(429, "BUSY", true).with("Retry-After", "1"), ACCEPTED);
        long start = MonotonicClock.now();
        client.submit(Job.of("k"));
        assertTrue(MonotonicClock.now() - start >= 1_000_000_000L);
    }

    @Test
    void permanentErrorIsNotRetriedAndIncludesTheFix() {
        String violation =
                "{\"@type\":\"x\",\"field_violations\":[{\"field\":\"cron.expression\",\"description\":\"has 3 fields; give 6\"}]}";
        respondWith(
                SUBMIT,
                new Response(
                        400,
                        "{\"error\":{\"message\":\"invalid job\",\"details\":[{\"domain\":\"raftsman\",\"reason\":\"INVALID_ARGUMENT\"},"
                                + violation + "]}}"));
        InvalidRequestException error = assertThrows(InvalidRequestException.class, () -> client.submit(Job.of("k")));
        assertEquals("has 3 fields; give 6", error.fieldViolations().get("cron.expression"));
        assertEquals("invalid job; cron.expression has 3 fields; give 6 (INVALID_ARGUMENT)", error.getMessage());
        assertFalse(error.maybeDone());
        assertEquals(1, one.requests.size() + other.requests.size());
        respondWith(SUBMIT, Response.error(409, "JOB_EXISTS", false));
        assertThrows(ConflictException.class, () -> client.submit(Job.of("k")));
        respondWith(SUBMIT, Response.error(401, "UNAUTHENTICATED", false));
        assertTrue(assertThrows(AccessException.class, () -> client.submit(Job.of("k")))
                .getMessage()
                .contains("RAFTSMAN_TOKEN_FILE"));
    }

    @Test
    void timedOutRequestReportsWhetherItMayHaveBeenApplied() {
        one.close();
        other.close();
        String addresses = one.address() + "," + other.address();
        try (JobClient shortTimeoutClient = JobClient.builder()
                .addresses(addresses)
                .requestTimeout(Duration.ofMillis(300))
                .build()) {
            UnavailableException error =
                    assertThrows(UnavailableException.class, () -> shortTimeoutClient.submit(Job.of("k")));
            assertFalse(error.maybeDone());
            assertTrue(error.isRetryable());
            assertTrue(error.getMessage().contains("RAFTSMAN_ADDR"), error.getMessage());
        }
    }

    @Test
    void requestTimeoutLimitsRetries() {
        // The default timeout of 30 s would wait for the retry, which succeeds.
        JobClient.Builder builder = JobClient.builder().requestTimeout(Duration.ofMillis(300));
        respondWith(SUBMIT, Response.error(429, "BUSY", true).with("Retry-After", "2"), ACCEPTED);
        try (JobClient shortTimeoutClient = builder.addresses(one.address()).build()) {
            UnavailableException error =
                    assertThrows(UnavailableException.class, () -> shortTimeoutClient.submit(Job.of("k")));
            assertEquals("BUSY", error.reason());
        }
    }

    @Test
    void operationOnMissingRunReturnsNotFound() {
        respondWith(
                "POST /v1/groups/a%20b/tasks/a%2Fb%E8%AE%A2/cancel", Response.ok("{\"outcome\":\"CANCEL_REQUESTED\"}"));
        assertEquals(Outcome.CANCEL_REQUESTED, client.task("a b", "a/b订").cancel());
        respondWith("POST /v1/jobs/1.0/runs/3/terminate", Response.error(404, "RUN_NOT_FOUND", false));
        assertEquals(Outcome.NOT_FOUND, client.terminate("1.0/3", "too old"));
    }

    @Test
    void resultWaitsUntilTheJobFinishes() {
        String path = "GET /v1/jobs/42.0/result?timeout=";
        respondWith(
                path + "4000ms",
                Response.ok("{\"state\":\"EXECUTING\"}"),
                Response.ok("{\"done\":true,\"state\":\"DEAD\",\"run\":{\"result\":[1],\"error\":\"why\"}}"));
        JobResult result = client.job("42.0").result();
        assertEquals(JobState.DEAD, result.state());
        assertEquals("[1]", result.text());
        assertTrue(assertThrows(JobFailedException.class, result::orThrow)
                .getMessage()
                .startsWith("job 42.0 ended as DEAD: why"));
        respondWith(path + "0ms", Response.ok("{\"state\":\"READY\"}"));
        assertThrows(JobTimeoutException.class, () -> client.job("42.0").result(Duration.ZERO));
    }

    @Test
    void eachJobInABatchHasItsOwnOutcome() {
        String rejected =
                "{\"outcome\":\"REFUSED\",\"refusal\":{\"reason\":\"INVALID_ARGUMENT\",\"violations\":[{\"field\":\"kind\",\"problem\":\"is empty\"}]}}";
        respondWith(
                "POST /v1/jobs/batch",
                Response.ok("{\"results\":[{\"job_id\":\"42.0\",\"outcome\":\"EXISTS\"}," + rejected + "]}"));
        List<SubmittedJob> jobs = client.submitAll(Arrays.asList(Job.of("k"), Job.of("")));
        assertEquals(Outcome.EXISTS, jobs.get(0).outcome());
        assertEquals(Outcome.REFUSED, jobs.get(1).outcome());
        assertEquals("is empty", jobs.get(1).rejection().fieldViolations().get("kind"));
        assertThrows(InvalidRequestException.class, () -> jobs.get(1).jobId());
    }

    @Test
    void invalidSettingFailsBeforeAnyRequest() {
        assertThrows(SettingException.class, () -> JobClient.connect("n1:5870:x"));
        assertThrows(SettingException.class, () -> JobClient.connect(" , "));
        Access off = Access.fromEnvironment().addresses("https://n1").tls(Access.TlsMode.OFF);
        assertThrows(
                SettingException.class, () -> JobClient.builder().access(off).build());
    }

    @Test
    void triggerSendsItsOverrides() throws InterruptedException {
        String trigger = "POST /v1/jobs/42.0/trigger";
        respondWith(trigger, Response.ok("{\"outcome\":\"TRIGGERED\"}"));
        RunOverrides overrides = RunOverrides.create().payload("").param("day", "monday");
        try (JobClient direct = JobClient.connect(one.address())) {
            assertEquals(Outcome.TRIGGERED, direct.job("42.0").trigger(overrides, null));
        }
        assertEquals(
                "{\"overrides\":{\"payload\":\"\",\"params\":{\"day\":\"monday\"}}}",
                Json.write(one.await(request -> request.route.equals(trigger)).body));
    }

    @Test
    void jobsAreListedWithTheSameFiltersOnEveryPage() {
        String list = "GET /v1/jobs?search=a%20b&owner=billing&tags=eu&tags=money&page_size=200";
        respondWith(list, Response.ok("{\"jobs\":[],\"next_page_token\":\"t\"}"));
        respondWith(list + "&page_token=t", Response.ok("{\"jobs\":[{\"spec\":{\"owner\":\"billing\"}}]}"));
        JobFilter filter = JobFilter.all().owner("ops").search("a b").owner("billing");
        List<JobStatus> jobs = client.jobs(filter.tag("eu").tag("money"));
        assertEquals(1, jobs.size());
        assertEquals("billing", jobs.get(0).job().owner());
    }

    @Test
    void topLevelFilterIsSentOnce() {
        respondWith("GET /v1/jobs?top_level_only=true&page_size=200", Response.ok("{\"jobs\":[{\"spec\":{}}]}"));
        assertEquals(
                1, client.jobs(JobFilter.all().topLevelOnly().topLevelOnly()).size());
    }

    @Test
    void requestEndsIfTheServerNeverReadsIt() throws IOException {
        try (ServerSocket stalled = new ServerSocket(0, 1, InetAddress.getLoopbackAddress());
                JobClient once = JobClient.builder()
                        .addresses("127.0.0.1:" + stalled.getLocalPort())
                        .requestTimeout(Duration.ZERO)
                        .build()) {
            Job large = Job.of("k").payload(new byte[8 << 20]);
            assertTimeoutPreemptively(
                    Duration.ofSeconds(50), () -> assertThrows(UnavailableException.class, () -> once.submit(large)));
        }
    }
}
