package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;

/** Tests gates, debouncing and calendars against the real cluster given by -Dtest.cluster. */
@EnabledIfSystemProperty(named = "test.cluster", matches = ".+")
@Timeout(60)
class GateClusterTest {
    private final String group = "gated-" + UUID.randomUUID();
    private final JobClient client = JobClient.connect(System.getProperty("test.cluster"));
    private final Job echo = Job.of("echo").nodeGroup(group);

    @AfterEach
    void stop() {
        client.close();
    }

    @Test
    void declaredGateHoldsAJobUntilAnOperatorOpensIt() throws InterruptedException {
        TaskTracker tracker = TaskTracker.builder(group)
                .addresses(System.getProperty("test.cluster"))
                .stopsWithProcess(false)
                .runner("echo", job -> Result.success(job.payload()))
                .start();
        try {
            tracker.awaitSession(Duration.ofSeconds(30));
            Gate paused = Gate.of("echoes").totalConcurrency(0);
            Gates gates = client.gates(group);
            JobHandle job = client.submit(echo.payload("hello").gate(paused).gateKey("a b"));
            assertEquals("gate_total_concurrency", job.status().gateWait().code());
            assertEquals(paused, gates.get("echoes", 10).gate());
            assertTrue(gates.setKey("echoes", "a b", KeyLimits.none().weight(3)));
            assertEquals(KeyLimits.none().weight(3), gates.key("echoes", "a b").limits());
            assertThrows(ConflictException.class, () -> gates.delete("echoes"));
            assertTrue(gates.set(paused.totalConcurrency(1), 1));
            assertEquals("hello", job.result().orThrow().text());
            gates.delete("echoes");
            assertThrows(NotFoundException.class, () -> client.submit(echo.gate("echoes")));
        } finally {
            tracker.close();
        }
    }

    @Test
    void debouncedSubmitsMerge() {
        Job debounced = echo.taskId("doc").debounce(Duration.ofHours(1));
        JobHandle first = client.submit(debounced.payload("old"));
        assertEquals(first.jobId(), client.submit(debounced.payload("new")).jobId());
        assertEquals("new", first.status().job().payloadText());
        first.cancel();
    }

    @Test
    void cronJobFollowsItsCalendarUntilItIsRemoved() throws InterruptedException {
        WorkCalendar office = WorkCalendar.of(group).weekend().holiday(LocalDate.of(2099, 1, 1), "New Year");
        assertTrue(client.calendars().set(office));
        assertEquals(office.holidays(), client.calendars().get(group).holidays());
        Instant start = Instant.parse("2099-01-01T00:00:00Z");
        JobHandle job =
                client.submit(echo.cron("0 0 0 1 * ?").calendar(group).shift(1).startTime(start));
        assertEquals(start.plus(Duration.ofDays(1)), plannedTime(job));
        assertEquals(Outcome.UPDATED, job.update(Job.changes().calendar(null), null));
        assertEquals(start, plannedTime(job));
        client.calendars().delete(group);
        job.cancel();
    }

    /** Waits for the leader's plan, and returns the job's next scheduled time. */
    private static Instant plannedTime(JobHandle job) throws InterruptedException {
        while (job.status().nextTime() == null) {
            Thread.sleep(20);
        }
        return job.status().nextTime();
    }
}
