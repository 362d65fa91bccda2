package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;

/** Tests the typed results that the conformance suite does not read, with the real cluster given by -Dtest.cluster. */
@EnabledIfSystemProperty(named = "test.cluster", matches = ".+")
@Timeout(60)
class CallsClusterTest {
    private final String cluster = System.getProperty("test.cluster");
    private final String group = "calls-" + UUID.randomUUID();
    private final JobClient client =
            JobClient.builder().addresses(cluster).identity("admin-page").build();

    @AfterEach
    void close() {
        client.close();
    }

    @Test
    void pauseHasItsAuthorAndReason() {
        assertTrue(client.group(group).pause("migration"));
        NodeGroupStatus status = client.groups().stream()
                .filter(any -> any.name().equals(group))
                .findFirst()
                .get();
        assertEquals("admin-page: migration", status.pausedBy() + ": " + status.pauseReason());
    }

    @Test
    void listHasSuspendedSchedulesButNoOnDemandJobs() {
        client.submit(Job.of("k").nodeGroup(group).taskId("manual").onDemand());
        client.schedules(group)
                .put(Job.of("k").taskId("digest").cron("0 6 29 2 *"))
                .suspend(null);
        List<ScheduleStatus> schedules = client.schedules(group).list();
        assertEquals(1, schedules.size());
        assertTrue(schedules.get(0).isSuspended());
        assertEquals(ScheduleHealth.SUSPENDED, schedules.get(0).health());
        assertThrows(
                InvalidRequestException.class, () -> client.schedules(group).delete("manual"));
    }

    @Test
    void jobThatWasReadIsSubmittedOnlyWithANewSecretPayload() {
        Job secret =
                Job.of("k").nodeGroup(group).taskId("reset").payload("link").secretPayload(true);
        Job read = client.submit(secret).status().job().onConflict(OnConflict.REPLACE);
        assertEquals("", read.payloadText());
        assertThrows(InvalidRequestException.class, () -> client.submit(read));
        assertEquals(Outcome.REPLACED, client.submit(read.payload("other")).outcome());
    }

    @Test
    void trippedBreakerIsShownAndReset() throws InterruptedException {
        Duration hour = Duration.ofHours(1);
        Gate gate = Gate.of("hooks").breaker(Breaker.of(2).probe(hour, hour).giveUpAfter(hour.multipliedBy(2)));
        Gates gates = client.gates(group);
        gates.set(gate);
        assertEquals(gate, gates.get("hooks", 1).gate());
        TaskTracker.Builder worker =
                TaskTracker.builder(group).addresses(cluster).runner(job -> Result.later("503"));
        try (TaskTracker tracker = worker.build()) {
            tracker.start();
            for (int i = 0; i < 2; i++) {
                client.submit(Job.of("k").nodeGroup(group).gate("hooks").gateKey("acme"))
                        .result();
            }
        }
        assertEquals(1, gates.list().get(0).trippedKeyCount());
        assertEquals("503", gates.get("hooks", 1).trippedKeys().get(0).breaker().lastError());
        assertTrue(gates.resetBreaker("hooks", "acme"));
        assertNull(gates.key("hooks", "acme").breaker());
    }
}
