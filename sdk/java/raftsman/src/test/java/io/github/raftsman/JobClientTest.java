package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.raftsman.FakeJobTracker.Answer;
import io.github.raftsman.FakeJobTracker.Asked;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Deque;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

class JobClientTest {
    private static final String SUBMIT = "POST /v1/jobs";
    private static final Answer ACCEPTED = Answer.ok("{\"job_id\":\"42.0\",\"outcome\":\"ACCEPTED\",\"revision\":1}");

    private FakeJobTracker one;
    private FakeJobTracker other;
    private JobClient client;

    @BeforeEach
    void start() throws IOException {
        one = new FakeJobTracker();
        other = new FakeJobTracker();
        client = JobClient.builder()
                .addresses(one.address() + "," + other.address())
                .patience(Duration.ofSeconds(10))
                .build();
    }

    @AfterEach
    void stop() {
        client.close();
        one.close();
        other.close();
    }

    /** Both answer so, one after the other. */
    private void answer(String call, Answer... answers) {
        Deque<Answer> left = new ArrayDeque<>(Arrays.asList(answers));
        for (FakeJobTracker jobTracker : Arrays.asList(one, other)) {
            jobTracker.on(call, any -> {
                synchronized (left) {
                    Answer next = left.size() > 1 ? left.remove() : left.peek();
                    return next.status == 0 ? null : next;
                }
            });
        }
    }

    @Test
    void aSubmitReportsAnUnchangedJob() {
        String replaced = "{\"job_id\":\"1.0\",\"outcome\":\"REPLACED\"";
        answer("POST /v1/jobs", Answer.ok(replaced + ",\"unchanged\":true}"), Answer.ok(replaced + "}"));
        assertTrue(client.submit(Job.of("k")).isUnchanged());
        assertFalse(client.submit(Job.of("k")).isUnchanged());
    }

    @Test
    void aCallIsRepeatedUnchangedAtTheNextJobTrackerUntilItIsAnswered() throws InterruptedException {
        Answer broken = new Answer(0, "");
        answer(
                SUBMIT,
                broken,
                Answer.error(503, "NO_LEADER", true),
                Answer.error(504, "DEADLINE_EXCEEDED", true),
                ACCEPTED);
        SubmittedJob job = client.submit(Job.of("k").payload("订单"));
        assertEquals("42.0", job.jobId());
        assertEquals(Outcome.ACCEPTED, job.outcome());
        List<Asked> all = Arrays.asList(
                one.await(any -> true), other.await(any -> true), one.await(any -> true), other.await(any -> true));
        for (Asked each : all) {
            assertEquals(all.get(0).key, each.key);
            assertEquals(all.get(0).body, each.body);
        }
        client.submit(Job.of("k"));
        Asked next = one.asked.isEmpty() ? other.await(any -> true) : one.await(any -> true);
        assertNotEquals(all.get(0).key, next.key);
    }

    @Test
    void whoIsBusySaysWhenToComeAgain() {
        answer(SUBMIT, Answer.error(429, "BUSY", true).with("Retry-After", "1"), ACCEPTED);
        long began = Clock.now();
        client.submit(Job.of("k"));
        assertTrue(Clock.now() - began >= 1_000_000_000L);
    }

    @Test
    void whatIsFinalIsAskedOnceAndSaysWhatToDo() {
        String violation =
                "{\"@type\":\"x\",\"field_violations\":[{\"field\":\"cron.expression\",\"description\":\"has 3 fields; give 6\"}]}";
        answer(
                SUBMIT,
                new Answer(
                        400,
                        "{\"error\":{\"message\":\"the job is wrong\",\"details\":[{\"reason\":\"INVALID_ARGUMENT\"},"
                                + violation + "]}}"));
        InvalidRequestException wrong = assertThrows(InvalidRequestException.class, () -> client.submit(Job.of("k")));
        assertEquals("has 3 fields; give 6", wrong.fieldViolations().get("cron.expression"));
        assertEquals("the job is wrong; cron.expression has 3 fields; give 6 (INVALID_ARGUMENT)", wrong.getMessage());
        assertFalse(wrong.maybeDone());
        assertEquals(1, one.asked.size() + other.asked.size());
        answer(SUBMIT, Answer.error(409, "JOB_EXISTS", false));
        assertThrows(ConflictException.class, () -> client.submit(Job.of("k")));
        answer(SUBMIT, Answer.error(401, "UNAUTHENTICATED", false));
        assertTrue(assertThrows(AccessException.class, () -> client.submit(Job.of("k")))
                .getMessage()
                .contains("RAFTSMAN_TOKEN_FILE"));
    }

    @Test
    void afterItsPatienceACallSaysWhetherItMayHaveBeenDone() {
        one.close();
        other.close();
        String addresses = one.address() + "," + other.address();
        try (JobClient hasty = JobClient.builder()
                .addresses(addresses)
                .patience(Duration.ofMillis(300))
                .build()) {
            UnavailableException nobody = assertThrows(UnavailableException.class, () -> hasty.submit(Job.of("k")));
            assertFalse(nobody.maybeDone());
            assertTrue(nobody.isRetryable());
            assertTrue(nobody.getMessage().contains("RAFTSMAN_ADDR"), nobody.getMessage());
        }
    }

    @Test
    void anActOnNothingIsNoError() {
        answer("POST /v1/groups/a%20b/tasks/a%2Fb%E8%AE%A2/cancel", Answer.ok("{\"outcome\":\"CANCEL_REQUESTED\"}"));
        assertEquals(Outcome.CANCEL_REQUESTED, client.task("a b", "a/b订").cancel());
        answer("POST /v1/jobs/1.0/runs/3/terminate", Answer.error(404, "RUN_NOT_FOUND", false));
        assertEquals(Outcome.NOT_FOUND, client.terminate("1.0/3", "too old"));
    }

    @Test
    void aJobIsWaitedForUntilItHasEnded() {
        String path = "GET /v1/jobs/42.0/result?timeout=";
        answer(
                path + "4000ms",
                Answer.ok("{\"state\":\"EXECUTING\"}"),
                Answer.ok("{\"done\":true,\"state\":\"DEAD\",\"run\":{\"result\":[1],\"error\":\"why\"}}"));
        JobResult result = client.job("42.0").result();
        assertEquals(JobState.DEAD, result.state());
        assertEquals("[1]", result.text());
        assertTrue(assertThrows(JobFailedException.class, result::orThrow)
                .getMessage()
                .startsWith("job 42.0 ended as DEAD: why"));
        answer(path + "0ms", Answer.ok("{\"state\":\"READY\"}"));
        assertThrows(JobTimeoutException.class, () -> client.job("42.0").result(Duration.ZERO));
    }

    @Test
    void eachJobOfABatchHasItsOwnAnswer() {
        String refused =
                "{\"outcome\":\"REFUSED\",\"refusal\":{\"reason\":\"INVALID_ARGUMENT\",\"violations\":[{\"field\":\"kind\",\"problem\":\"is empty\"}]}}";
        answer(
                "POST /v1/jobs/batch",
                Answer.ok("{\"results\":[{\"job_id\":\"42.0\",\"outcome\":\"EXISTS\"}," + refused + "]}"));
        List<SubmittedJob> jobs = client.submitAll(Arrays.asList(Job.of("k"), Job.of("")));
        assertEquals(Outcome.EXISTS, jobs.get(0).outcome());
        assertEquals(Outcome.REFUSED, jobs.get(1).outcome());
        assertEquals("is empty", jobs.get(1).refusal().fieldViolations().get("kind"));
        assertThrows(InvalidRequestException.class, () -> jobs.get(1).jobId());
    }

    @Test
    void aWrongSettingIsToldBeforeAnybodyIsCalled() {
        assertThrows(SettingException.class, () -> JobClient.connect("n1:5870:x"));
        assertThrows(SettingException.class, () -> JobClient.connect(" , "));
        Access off = Access.fromEnvironment().addresses("https://n1").tls(Access.TlsMode.OFF);
        assertThrows(
                SettingException.class, () -> JobClient.builder().access(off).build());
    }
}
