package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.read.ListAppender;
import io.github.raftsman.FakeJobTracker.RecordedRequest;
import io.github.raftsman.FakeJobTracker.Response;
import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.slf4j.LoggerFactory;

@Timeout(60)
class TaskTrackerTest {
    private FakeJobTracker jobTracker;
    private TaskTracker tracker;

    @BeforeEach
    void start() throws IOException {
        jobTracker = new FakeJobTracker();
    }

    @AfterEach
    void stop() {
        if (tracker != null) {
            tracker.close();
        }
        jobTracker.close();
    }

    private TaskTracker.Builder builder() {
        return TaskTracker.builder("trade")
                .addresses(jobTracker.address())
                .identity("w1")
                .drainTimeout(Duration.ofMillis(100))
                .stopsWithProcess(false);
    }

    private void run(JobRunner runner) {
        tracker = builder().runner("k", runner).start();
    }

    private static boolean isPoll(RecordedRequest request) {
        return request.route.equals("POST /v1/poll");
    }

    @Test
    void executionStartsOnceIsListedInPollsAndIsReported() throws InterruptedException {
        AtomicInteger starts = new AtomicInteger();
        CountDownLatch mayEnd = new CountDownLatch(1);
        jobTracker.push("7", "k", ",\"params\":{\"who\":\"安\"},\"payload\":[1, 2],\"attempt\":2");
        run(job -> {
            starts.incrementAndGet();
            mayEnd.await();
            return Result.success("hello " + job.param("who") + job.payloadText() + job.attempt() + job.fencingToken());
        });
        RecordedRequest firstPoll = jobTracker.await(request -> isPoll(request) && request.lists("running", "7"));
        // A response that was already in flight delivers the execution again.
        jobTracker.push("7", "k", "");
        RecordedRequest later = jobTracker.await(PollOrder.after(firstPoll));
        assertEquals("[\"k\"]", Json.write(later.body.get("kinds")));
        assertEquals(4L, later.body.get("capacity"));
        mayEnd.countDown();
        Map<String, Object> result = jobTracker.awaitResult();
        assertEquals("EXECUTE_SUCCESS", result.get("action"));
        assertEquals(
                "hello 安[1, 2]27", new String(Json.bytes(result, "result"), java.nio.charset.StandardCharsets.UTF_8));
        jobTracker.push("7", "k", "");
        jobTracker.push("8", "k", "");
        jobTracker.awaitResult();
        assertEquals(2, starts.get());
    }

    /** Predicates on the order of polls. */
    private static final class PollOrder {
        static java.util.function.Predicate<RecordedRequest> after(RecordedRequest poll) {
            return request -> isPoll(request)
                    && Json.number(request.body, "poll_number", 0) > Json.number(poll.body, "poll_number", 0);
        }
    }

    @Test
    void concurrencySetsThePollCapacity() throws InterruptedException {
        tracker = builder().concurrency(2).runner(job -> null).start();
        awaitCapacity(2);
        tracker.concurrency(3);
        awaitCapacity(3);
    }

    private void awaitCapacity(long capacity) throws InterruptedException {
        jobTracker.await(request -> isPoll(request) && Json.number(request.body, "capacity", 0) == capacity);
    }

    @Test
    void everyActionIsReportedUnchanged() throws InterruptedException {
        List<Result> results = Arrays.asList(
                null, Result.failed("never"), Result.later("busy", Duration.ofSeconds(5)), Result.exception("broken"));
        AtomicInteger next = new AtomicInteger();
        tracker = builder()
                .concurrency(1)
                .runner(job -> {
                    int index = next.getAndIncrement();
                    if (index == results.size()) {
                        throw new IllegalStateException("by accident");
                    }
                    return results.get(index);
                })
                .start();
        List<String> reported = new ArrayList<>();
        for (int i = 0; i <= results.size(); i++) {
            jobTracker.push("" + (i + 1), "any", "");
            Map<String, Object> result = jobTracker.awaitResult();
            reported.add(result.get("action") + " "
                    + Json.text(result, "error", "").split("\n", 2)[0] + " " + Json.text(result, "retry_after", ""));
        }
        assertEquals(
                Arrays.asList(
                        "EXECUTE_SUCCESS  ",
                        "EXECUTE_FAILED never ",
                        "EXECUTE_LATER busy 5000ms",
                        "EXECUTE_EXCEPTION broken ",
                        "EXECUTE_EXCEPTION java.lang.IllegalStateException: by accident "),
                reported);
    }

    @Test
    void stopRequestInterruptsTheJobAndReportsTheReason() throws InterruptedException {
        List<String> seen = new ArrayList<>();
        jobTracker.push("7", "k", "");
        run(job -> {
            try {
                new CountDownLatch(1).await();
            } catch (InterruptedException e) {
                seen.add(job.isCancelled() + " " + job.cancelReason());
                throw e;
            }
            return null;
        });
        jobTracker.await(request -> isPoll(request) && request.lists("running", "7"));
        jobTracker.stop("7", "too old");
        Map<String, Object> result = jobTracker.awaitResult();
        assertEquals("EXECUTE_EXCEPTION", result.get("action"));
        assertEquals("too old (java.lang.InterruptedException)", result.get("error"));
        assertEquals(Arrays.asList("true too old"), seen);
    }

    @Test
    void timeoutStopsTheExecution() throws InterruptedException {
        jobTracker.push("7", "k", ",\"run_timeout\":\"50ms\"");
        run(job -> {
            new CountDownLatch(1).await();
            return null;
        });
        assertEquals(
                "timed out after 50ms (java.lang.InterruptedException)",
                jobTracker.awaitResult().get("error").toString().split("\n", 2)[0]);
    }

    @Test
    void losingTheClusterInterruptsAndReturnsRunningJobs() throws InterruptedException {
        jobTracker.push("7", "k", "");
        CountDownLatch interrupted = new CountDownLatch(1);
        run(job -> {
            try {
                new CountDownLatch(1).await();
            } finally {
                interrupted.countDown();
            }
            return null;
        });
        jobTracker.await(request -> isPoll(request) && request.lists("running", "7"));
        assertTrue(tracker.isConnected());
        // Only the last lease is short, so that a busy machine cannot lose an earlier one.
        jobTracker.on("POST /v1/poll", last -> {
            jobTracker.on("POST /v1/poll", any -> Response.error(503, "NO_LEADER", true));
            return Response.ok("{\"session_id\":\"1.0\",\"stop_working_after\":\"200ms\"}");
        });
        assertTrue(interrupted.await(20, TimeUnit.SECONDS));
        assertFalse(tracker.isConnected());
        RecordedRequest returned = jobTracker.await("return");
        assertEquals("INTERRUPTED", returned.body.get("reason"));
        assertTrue(returned.lists("executions", "7"));
        jobTracker.on("POST /v1/poll", jobTracker::poll);
        jobTracker.await(request -> isPoll(request) && !request.lists("running", "7"));
    }

    @Test
    void interruptedExecutionDoesNotStartAgainWhileOrAfterItsReturnIsLost() throws InterruptedException {
        AtomicInteger starts = new AtomicInteger();
        jobTracker.on("POST /v1/return", any -> null);
        jobTracker.push("7", "k", "");
        run(job -> {
            if (starts.incrementAndGet() == 1) {
                jobTracker.stopWorkingAfter = "0s";
                new CountDownLatch(1).await();
            }
            return null;
        });
        jobTracker.await("return");
        String pushAgain = "{\"session_id\":\"2.0\",\"stop_working_after\":\"1h\",\"limits\":{"
                + FakeJobTracker.LEADER_LEVEL + "},\"jobs\":[{\"execution\":\"7\",\"kind\":\"k\"}]}";
        jobTracker.on("POST /v1/poll", any -> Response.ok(pushAgain));
        jobTracker.requests.clear();
        assertTrue(jobTracker.await(PollOrder.after(jobTracker.await("poll"))).lists("running", "7"));
        jobTracker.on("POST /v1/return", any -> Response.ok("{}"));
        jobTracker.await(PollOrder.after(jobTracker.await(poll -> isPoll(poll) && !poll.lists("running", "7"))));
        tracker.close();
        assertEquals(1, starts.get());
    }

    @Test
    void logLinesAreNumberedAndResentUntilAcknowledgedBeforeTheResult() throws InterruptedException {
        AtomicInteger failures = new AtomicInteger(2);
        jobTracker.on("POST /v1/report", any -> failures.getAndDecrement() > 0 ? null : Response.ok("{\"logs\":[]}"));
        jobTracker.push("7", "k", "");
        tracker = builder()
                .bizLogLevel(LogLevel.INFO)
                .runner("k", job -> {
                    job.bizLogger().info("eins\nzwei 订单");
                    job.bizLogger().debug("below the log level");
                    job.bizLogger().error("drei");
                    job.progress(1, 3);
                    return null;
                })
                .start();
        Map<Object, String> lines = new TreeMap<>();
        List<RecordedRequest> reported = new ArrayList<>();
        jobTracker.await(request -> {
            if (request.route.equals("POST /v1/report")) {
                reported.add(request);
                for (Map<String, Object> log : Json.objects(request.body, "logs")) {
                    // A resent line keeps its number.
                    Json.objects(log, "lines")
                            .forEach(line -> lines.merge(
                                    line.get("number"),
                                    line.get("level") + " " + line.get("text"),
                                    (old, now) -> old.equals(now) ? now : "?"));
                }
            }
            return request.route.equals("POST /v1/complete");
        });
        assertTrue(reported.size() >= 3);
        assertEquals("{1=INFO eins, 2=INFO zwei 订单, 3=ERROR drei}", lines.toString());
    }

    @Test
    void workerWarnsWhenItSendsAResultWithoutItsLogLines() throws InterruptedException {
        Logger sdk = (Logger) LoggerFactory.getLogger(TaskTracker.class);
        ListAppender<ILoggingEvent> events = new ListAppender<>();
        events.start();
        sdk.addAppender(events);
        try {
            jobTracker.on("POST /v1/report", any -> new Response(403, "Forbidden"));
            jobTracker.push("7", "k", "");
            run(job -> {
                job.bizLogger().error("DROP TABLE staging");
                return null;
            });
            jobTracker.await(request -> request.route.equals("POST /v1/complete"));
        } finally {
            sdk.detachAppender(events);
        }
        synchronized (events) {
            assertTrue(events.list.stream().anyMatch(event -> event.getMessage().contains("result without them")));
        }
    }

    @Test
    void unacknowledgedResultIsResentByTheNextProcess(@TempDir Path directory) throws Exception {
        jobTracker.on("POST /v1/complete", any -> null);
        jobTracker.push("7", "k", "");
        tracker = builder()
                .resultsDir(directory)
                .runner("k", job -> Result.success("done"))
                .start();
        jobTracker.await("complete");
        SettingException error = assertThrows(
                SettingException.class,
                () -> builder().resultsDir(directory).runner(job -> null).build());
        assertTrue(error.getMessage().contains("another TaskTracker"));
        tracker.close();
        jobTracker.requests.clear();
        jobTracker.on("POST /v1/complete", jobTracker::complete);
        CountDownLatch mayPoll = new CountDownLatch(1);
        jobTracker.on("POST /v1/complete", request -> {
            awaitQuietly(mayPoll);
            return jobTracker.complete(request);
        });
        // Without a configured identity, the TaskTracker uses the previous process's identity.
        tracker = TaskTracker.builder("trade")
                .addresses(jobTracker.address())
                .resultsDir(directory)
                .stopsWithProcess(false)
                .runner(job -> null)
                .start();
        assertEquals("w1", tracker.identity());
        jobTracker.await(request -> isPoll(request) && request.lists("owed", "7"));
        mayPoll.countDown();
        jobTracker.await(request -> isPoll(request) && !request.lists("owed", "7"));
        tracker.close();
        assertEquals(0, directory.toFile().listFiles((any, name) -> name.endsWith(".json")).length);
    }

    private static void awaitQuietly(CountDownLatch latch) {
        try {
            latch.await();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    @Test
    void closeWaitsForRunningJobsAndThenLeaves() throws Exception {
        CountDownLatch mayEnd = new CountDownLatch(1);
        jobTracker.push("7", "k", "");
        tracker = builder()
                .drainTimeout(Duration.ofSeconds(20))
                .runner("k", job -> {
                    mayEnd.await();
                    return null;
                })
                .start();
        jobTracker.await(request -> isPoll(request) && request.lists("running", "7"));
        Thread closing = Threads.start("closing", tracker::close);
        jobTracker.await(request ->
                isPoll(request) && Boolean.TRUE.equals(request.body.get("draining")) && request.lists("running", "7"));
        mayEnd.countDown();
        jobTracker.await("complete");
        jobTracker.await(request -> isPoll(request) && Boolean.TRUE.equals(request.body.get("leave")));
        closing.join();
        tracker.join();
    }

    @Test
    void leaveDoesNotOvertakeTheFirstPoll() throws Exception {
        CountDownLatch mayRespond = new CountDownLatch(1);
        jobTracker.on("POST /v1/poll", poll -> {
            awaitQuietly(mayRespond);
            return jobTracker.poll(poll);
        });
        run(job -> null);
        jobTracker.await("poll");
        Thread closing = Threads.start("closing", tracker::close);
        while (closing.isAlive() && closing.getState() != Thread.State.TIMED_WAITING) {
            Thread.sleep(1);
        }
        mayRespond.countDown();
        closing.join();
        assertTrue(tracker.awaitSession(Duration.ZERO));
        // The poll loop sends the only further request, after it has received the response.
        assertEquals(true, jobTracker.await("poll").body.get("leave"));
        assertNull(jobTracker.requests.poll());
    }

    @Test
    void jobThatOutlastsTheDrainIsReturnedOnlyWhenItEnds() throws Exception {
        jobTracker.push("7", "k", "");
        CountDownLatch never = new CountDownLatch(1);
        run(job -> {
            while (never.getCount() > 0) {
                awaitQuietly(never);
                Thread.interrupted();
            }
            return null;
        });
        jobTracker.await(request -> isPoll(request) && request.lists("running", "7"));
        tracker.close();
        tracker.join();
        // Spring closes its beans once more.
        tracker.close();
        assertTrue(jobTracker.requests.stream().allMatch(TaskTrackerTest::isPoll));
        jobTracker.requests.clear();
        assertTrue(jobTracker.await(PollOrder.after(jobTracker.await("poll"))).lists("running", "7"));
        never.countDown();
        assertTrue(jobTracker.await("return").lists("executions", "7"));
        jobTracker.await(request -> isPoll(request) && Boolean.TRUE.equals(request.body.get("leave")));
    }

    /** Closes its TaskTracker while a job is running, and returns from main. */
    static final class ClosingProgram {
        public static void main(String[] arguments) throws InterruptedException {
            CountDownLatch hasStarted = new CountDownLatch(1);
            TaskTracker closing = TaskTracker.builder("trade")
                    .addresses(arguments[0])
                    .drainTimeout(Duration.ZERO)
                    .runner(job -> {
                        hasStarted.countDown();
                        new Semaphore(0).acquireUninterruptibly();
                        return null;
                    })
                    .start();
            hasStarted.await();
            closing.close();
        }
    }

    @Test
    void unfinishedJobDoesNotKeepTheJvmAliveAndIsReturnedAtItsExit() throws Exception {
        jobTracker.push("7", "k", "");
        String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
        String classPath = System.getProperty("surefire.test.class.path", System.getProperty("java.class.path"));
        Process program = new ProcessBuilder(
                        java, "-cp", classPath, ClosingProgram.class.getName(), jobTracker.address())
                .redirectErrorStream(true)
                .redirectOutput(ProcessBuilder.Redirect.DISCARD)
                .start();
        try {
            assertEquals(0, program.waitFor());
        } finally {
            program.destroyForcibly();
        }
        assertEquals("INTERRUPTED", jobTracker.await("return").body.get("reason"));
    }

    @Test
    void operatorDrainStopsTheTaskTracker() throws Exception {
        run(job -> null);
        jobTracker.await("poll");
        jobTracker.drain = ",\"drain\":{\"draining\":true,\"leave\":true,\"reason\":\"new machine\"}";
        tracker.join();
        assertNull(tracker.failure());
    }

    @Test
    void permanentRejectionStopsTheTaskTrackerWithTheError() {
        jobTracker.on("POST /v1/poll", any -> Response.error(403, "PERMISSION_DENIED", false));
        run(job -> null);
        AccessException rejection = assertThrows(AccessException.class, () -> tracker.join());
        assertSame(rejection, tracker.failure());
    }

    @Test
    void identityInUseIsTakenOverOnceItIsFree() throws InterruptedException {
        AtomicInteger rejections = new AtomicInteger(1);
        jobTracker.on(
                "POST /v1/poll",
                request -> rejections.getAndDecrement() > 0
                        ? Response.error(409, "IDENTITY_IN_USE", false)
                        : jobTracker.poll(request));
        run(job -> null);
        assertTrue(tracker.awaitSession(Duration.ofSeconds(20)));
    }

    @Test
    void rejectedResultIsReplacedByAFailure() throws InterruptedException {
        jobTracker.on(
                "POST /v1/complete",
                request -> Json.objects(request.body, "results").get(0).containsKey("result_base64")
                        ? Response.error(400, "INVALID_ARGUMENT", false)
                        : jobTracker.complete(request));
        jobTracker.push("7", "k", "");
        run(job -> Result.success("x"));
        jobTracker.awaitResult();
        assertTrue(jobTracker.awaitResult().get("error").toString().startsWith("the cluster rejected the result: "));
    }

    @Test
    void noThreadsRemainAfterClose() throws Exception {
        run(job -> Result.success());
        jobTracker.push("7", "k", "");
        jobTracker.await("complete");
        tracker.close();
        for (Thread thread : Thread.getAllStackTraces().keySet()) {
            if (thread.getName().startsWith("raftsman-trade")) {
                thread.join(TimeUnit.SECONDS.toMillis(20));
                assertFalse(thread.isAlive(), thread.getName());
            }
        }
    }

    @Test
    void deadReporterThreadFailsTheProbes() throws Exception {
        tracker = TaskTracker.builder("probed")
                .addresses(jobTracker.address())
                .stopsWithProcess(false)
                .runner(job -> null)
                .build();
        jobTracker.stopWorkingAfter = "1h";
        try (HealthServer probes = HealthServer.start(tracker, "127.0.0.1:0")) {
            assertEquals(Arrays.asList(200, 503), probe(probes));
            assertTrue(tracker.start().awaitSession(Duration.ofSeconds(30)));
            assertEquals(Arrays.asList(200, 200), probe(probes));
            Thread.getAllStackTraces().keySet().stream()
                    .filter(thread -> thread.getName().equals("raftsman-probed-report"))
                    .forEach(Thread::interrupt);
            assertThrows(RaftsmanException.class, tracker::join);
            assertEquals(Arrays.asList(503, 503), probe(probes));
            assertThrows(SettingException.class, () -> HealthServer.start(tracker, "127.0.0.1:" + probes.port()));
        }
    }

    private static List<Integer> probe(HealthServer server) throws IOException {
        List<Integer> statuses = new ArrayList<>();
        for (String path : Arrays.asList("/livez", "/readyz")) {
            HttpURLConnection connection = (HttpURLConnection) URI.create("http://127.0.0.1:" + server.port() + path)
                    .toURL()
                    .openConnection(Proxy.NO_PROXY);
            statuses.add(connection.getResponseCode());
            connection.disconnect();
        }
        return statuses;
    }
}
