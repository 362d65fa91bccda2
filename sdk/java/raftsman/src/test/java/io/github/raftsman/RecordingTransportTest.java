package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** Tests the recording client, and through it what the client makes of a job. */
class RecordingTransportTest {
    private static final JobDefinition<String, Void> RESET =
            JobDefinition.of("reset", String.class, Void.class).defaults(job -> job.secretPayload(true));

    private final RecordingTransport transport = new RecordingTransport();
    private final JobClient client =
            JobClient.builder().transport(transport).defaultsOf(Hooks.class).build();

    static final class Hooks {
        @JobRunnerItem(value = "hook", nodeGroup = "hooks", secretPayload = true, gate = "partners", gateBreaker = 5)
        void call() {}
    }

    private static String letters(int count) {
        return String.join("", Collections.nCopies(count, "x"));
    }

    private Job recorded(Job job) {
        transport.clear();
        client.submit(job);
        return transport.jobs().get(0);
    }

    @Test
    void submitsAreListedWithTheirDefaultsAndDecodedPayloads() {
        client.submit(RESET, "link");
        List<SubmittedJob> batch =
                client.submitAll(Arrays.asList(Job.of("hook"), Job.of("hook").taskId(letters(257))));
        assertEquals(Collections.singletonList("link"), transport.payloads(RESET));
        assertEquals(
                Collections.singleton("task_id"),
                batch.get(1).rejection().fieldViolations().keySet());
        assertEquals(2, transport.jobs().size());
        Job hook = transport.jobs().get(1);
        assertTrue(hook.hasSecretPayload());
        assertEquals(Gate.of("partners").breaker(5), hook.declaredGate());
    }

    @Test
    void callsThatNeedAClusterFailAtOnce() {
        JobHandle job = client.submit(Job.of("k"));
        for (Executable call : Arrays.<Executable>asList(
                job::result,
                job::cancel,
                () -> job.logs(null),
                client::groups,
                client.schedules()::list,
                () -> client.schedules().delete("k"),
                () -> client.listen("shop", feedback -> {}))) {
            assertEquals(
                    "UNSUPPORTED", assertThrows(RaftsmanException.class, call).reason());
        }
    }

    @Test
    void requestIdsAndTheirBatchKeysHaveAtMost256Characters() {
        client.submit(Job.of("k"), letters(256));
        assertThrows(
                InvalidRequestException.class, () -> client.submit(Job.of("k").taskId("t"), letters(257)));
        assertEquals("order-7-1000", Ids.batchKey("order-7", 1000));
        assertTrue(Ids.batchKey(letters(256), 1000).length() <= 256);
        assertNotEquals(Ids.batchKey(letters(255) + "a", 1000), Ids.batchKey(letters(255) + "b", 1000));
    }

    @Test
    void scheduleOfAnotherGroupIsRejected() {
        Job hourly = Job.of("hook").taskId("sync").repeat(Duration.ofHours(1));
        assertThrows(InvalidRequestException.class, () -> client.schedules().put(hourly));
        assertTrue(client.schedules("hooks").put(hourly).isCreated());
    }

    @Test
    void secretPayloadSurvivesAnOutboxButIsNotPrinted() {
        Job job = recorded(
                Job.fromJson(client.prepare(RESET, "link").payload("hunter2").toJson()));
        assertTrue(job.hasSecretPayload());
        assertEquals("hunter2", job.payloadText());
        assertFalse(job.toString().contains("hunter2"));
        assertFalse(recorded(job.secretPayload(false)).hasSecretPayload());
    }

    @Test
    void secretStepMakesItsWorkflowSecret() {
        for (Step step : Arrays.asList(Step.of(RESET), Step.of("hook"))) {
            Job workflow = recorded(Job.workflow(Step.nested("outer", step.payload("hunter2"))));
            assertTrue(workflow.hasSecretPayload());
            assertFalse(Json.write(workflow.json().get("steps")).contains("secret_payload"));
            assertFalse(workflow.toString().contains("hunter2"));
        }
    }

    @Test
    void onlyASecretJobMayReturnASecretStep() {
        JobTester tester = JobTester.of(TaskTracker.builder("g").runner("plan", job -> Result.steps(Step.of(RESET))));
        assertEquals(Action.EXECUTE_FAILED, tester.run(Job.of("plan")).result().action());
        assertEquals(
                Action.EXECUTE_SUCCESS,
                tester.run(Job.of("plan").secretPayload(true)).result().action());
    }
}
