package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.ZoneOffset;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(60)
class SchedulesTest {
    static class Reports {
        @JobRunnerItem(value = "report", retries = 2)
        @JobCron(value = "0 0 9 ? * MON#2", zone = "Europe/Berlin")
        @JobCron(value = JobCron.DISABLED, name = "off")
        void report() {}
    }

    static class SpringWeekday {
        @JobRunnerItem("k")
        @JobCron("0 0 0 ? * 2")
        void run() {}
    }

    static class SameName {
        @JobRunnerItem("k")
        @JobCron("@daily")
        @JobCron("@hourly")
        void run() {}
    }

    static class NoKind {
        @JobCron("@daily")
        void run() {}
    }

    static class NoPayload {
        @JobRunnerItem("k")
        @JobCron("@daily")
        void run(List<String> names) {}
    }

    @Test
    void offsetZeroIsSentUnderANameThatTheClusterKnows() {
        assertTrue(Job.of("k").cron("@daily", ZoneOffset.UTC).toJson().contains("\"time_zone\":\"UTC\""));
    }

    @Test
    void mistakesAreRejectedBeforeTheStart() {
        RunnerMethodsTest.assertRejected(new SpringWeekday(), "numeric weekday 2, which is ambiguous");
        RunnerMethodsTest.assertRejected(new SameName(), "two schedules are named k");
        RunnerMethodsTest.assertRejected(new NoKind(), "has a schedule but no kind");
        RunnerMethodsTest.assertRejected(new NoPayload(), "its @JobCron has none");
        assertThrows(SettingException.class, () -> TaskTracker.builder("g").schedule("once", Job.of("k")));
    }

    private static TaskTracker start(FakeJobTracker cluster) {
        return TaskTracker.builder("g")
                .addresses(cluster.address())
                .stopsWithProcess(false)
                .runners(new Reports())
                .start();
    }

    @Test
    void registrationIsRetriedUntilTheClusterAcceptsIt() throws Exception {
        AtomicInteger attempts = new AtomicInteger();
        try (FakeJobTracker cluster = new FakeJobTracker()) {
            // The client itself does not retry a 404, so the second request comes from the registrar.
            cluster.on(
                    "POST /v1/jobs",
                    any -> attempts.incrementAndGet() == 1
                            ? new FakeJobTracker.Response(404, "Not Found")
                            : FakeJobTracker.Response.ok("{\"job_id\":\"1.0\",\"outcome\":\"ACCEPTED\"}"));
            try (TaskTracker tracker = start(cluster)) {
                cluster.await("jobs");
                assertEquals(
                        Json.read(
                                "{\"kind\":\"report\",\"task_id\":\"report\",\"node_group\":\"g\",\"on_conflict\":\"REPLACE\","
                                        + "\"retry\":{\"retries_max\":2},"
                                        + "\"cron\":{\"expression\":\"0 0 9 ? * MON#2\",\"time_zone\":\"Europe/Berlin\"}}"),
                        cluster.await("jobs").body);
                assertNull(tracker.failure());
            }
        }
    }

    @Test
    void rejectedScheduleFailsTheTaskTracker() throws Exception {
        try (FakeJobTracker cluster = new FakeJobTracker()) {
            cluster.on("POST /v1/jobs", any -> FakeJobTracker.Response.error(403, "PERMISSION_DENIED", false));
            try (TaskTracker tracker = start(cluster)) {
                RaftsmanException failure = assertThrows(RaftsmanException.class, tracker::join);
                assertEquals("SCHEDULE_REJECTED", failure.reason());
                assertTrue(failure.getMessage().matches("cannot register the schedule report: .*PERMISSION_DENIED.*"));
                assertFalse(tracker.isHealthy());
            }
        }
    }
}
