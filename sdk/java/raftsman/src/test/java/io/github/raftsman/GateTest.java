package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.raftsman.FakeJobTracker.Response;
import java.io.IOException;
import java.time.Duration;
import java.util.Collections;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests gates, debouncing and calendars against a scripted JobTracker. */
@Timeout(60)
class GateTest {
    private static final Gate EXPORTS = Gate.of("exports").totalConcurrency(0);

    private FakeJobTracker jobTracker;
    private JobClient client;

    @BeforeEach
    void start() throws IOException {
        jobTracker = new FakeJobTracker();
        jobTracker.on("POST /v1/jobs", any -> Response.ok("{\"job_id\":\"1.0\",\"outcome\":\"ACCEPTED\"}"));
        client = JobClient.connect(jobTracker.address());
    }

    @AfterEach
    void stop() {
        client.close();
        jobTracker.close();
    }

    @Test
    void gateIsDeclaredWithItsLimitsAndKey() throws InterruptedException {
        client.submit(Job.of("a").gate(EXPORTS).gateKey("acme"));
        assertEquals(
                "{\"name\":\"exports\",\"limits\":{\"total_concurrency\":0},\"key\":\"acme\"}",
                Json.write(jobTracker.await("jobs").body.get("gate")));
    }

    @Test
    void debounceRequiresATaskId() {
        Job job = Job.of("a").debounce(Duration.ofSeconds(5));
        assertThrows(InvalidRequestException.class, () -> client.submit(job));
        assertThrows(InvalidRequestException.class, () -> client.submitAll(Collections.singleton(job)));
    }

    @Test
    void missingGateIsNotReportedAsAMissingJob() {
        jobTracker.on("POST /v1/jobs/1.0/update", any -> Response.error(404, "GATE_NOT_FOUND", false));
        assertThrows(
                NotFoundException.class,
                () -> client.job("1.0").update(Job.changes().gate("gone"), null));
        assertTrue(ErrorMapper.fromRejection(Json.read("{\"reason\":\"GATE_CONFLICT\"}")) instanceof ConflictException);
    }

    @Test
    void changesRemoveSettingsWithNull() {
        assertEquals(
                "{\"gate\":null,\"cron\":{\"calendar\":null,\"shift\":null},\"spread\":null}",
                Job.changes().noGate().calendar(null).spread(null).toJson());
    }

    @Test
    void settingsAndWaitsAreReadBack() {
        JobStatus status = new JobStatus(Json.read("{\"spec\":{\"cron\":{\"calendar\":\"\",\"shift\":-1},\"gate\":"
                + "{\"name\":\"exports\",\"limits\":{\"total_concurrency\":0,\"rate\":\"\",\"ordered\":false}}},"
                + "\"waiting\":{\"gate\":{\"code\":\"gate_total_concurrency\"}}}"));
        assertEquals(EXPORTS, status.job().declaredGate());
        assertNull(status.job().calendar());
        assertEquals(-1, status.job().shift());
        assertEquals("gate_total_concurrency", status.gateWait().code());
    }
}
