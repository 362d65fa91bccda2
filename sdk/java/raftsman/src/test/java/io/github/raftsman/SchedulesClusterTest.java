package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;

/** Tests the comparison of schedules with what the real cluster given by -Dtest.cluster has stored. */
@EnabledIfSystemProperty(named = "test.cluster", matches = ".+")
@Timeout(60)
class SchedulesClusterTest {
    private final String cluster = System.getProperty("test.cluster");
    private final String group = "schedules-" + UUID.randomUUID();

    @Test
    void finishedWorkflowStartsAgainOnlyIfTheWorkOfItsStepsChanges() throws InterruptedException {
        Step last = Step.of("last", "a");
        List<Step> steps = new ArrayList<>(Arrays.asList(
                Step.of("z", "a").payload(new byte[] {-1}).param("payload", "").nodeGroup(group),
                Step.of("y", "a").payload("").retries(0).when(When.SUCCESS),
                Step.of("x", "a").after("z", "y").when(When.ALWAYS),
                Step.of("from", "a").payloadFrom("z").timeout(Duration.ofMinutes(1)),
                Step.of("items", "a").itemsFrom("z"),
                Step.of("shards", "a").shards(1).payload("{ \"a\": 1.0 }").contentType("application/json"),
                Step.of("auto", "a").autoShards().payload("<é>"),
                Step.of("all", "a").broadcast(),
                Step.approval("undo").after("z").when(When.FAILURE),
                Step.timer("pause", Duration.ofMillis(1)),
                Step.of("result", "a").onlyIf(Condition.result("z", "")).optional(),
                Step.of("param", "a").onlyIf(Condition.param("p", "1").negate()),
                Step.nested("nested", last)));
        JobStatus stored = finish(Job.of("workflow").steps(steps));
        assertTrue(hasFinished(Job.of("workflow").steps(steps), stored));

        Collections.reverse(steps);
        assertTrue(hasFinished(Job.fromJson("{}").steps(steps), stored));

        for (Step changed : Arrays.asList(
                Step.of("last", "b"),
                Step.of("renamed", "a"),
                last.payload("1"),
                last.param("p", "1"),
                last.shards(2),
                last.optional(),
                last.onlyIf(Condition.param("p", "")))) {
            steps.set(0, Step.nested("nested", changed));
            assertFalse(hasFinished(Job.of("workflow").steps(steps), stored), changed.toString());
        }
        steps.remove(0);
        assertFalse(hasFinished(Job.of("workflow").steps(steps), stored));
    }

    @Test
    void shardsOfAJobAreNotTakenForChangedSteps() throws InterruptedException {
        Job sharded = Job.of("a").shards(2);
        assertTrue(hasFinished(sharded, finish(sharded)));
    }

    private Job once(Job job) {
        return job.nodeGroup(group).repeat(Duration.ofHours(1), 1);
    }

    private boolean hasFinished(Job job, JobStatus stored) {
        return new Schedule(once(job), byte[].class)
                .hasFinishedAs(stored, TaskTracker.builder(group).registry.payloads);
    }

    private JobStatus finish(Job job) throws InterruptedException {
        try (JobClient client = JobClient.connect(cluster);
                TaskTracker tracker = TaskTracker.builder(group)
                        .addresses(cluster)
                        .stopsWithProcess(false)
                        .runner("a", any -> Result.success())
                        .start()) {
            tracker.awaitSession(Duration.ofSeconds(30));
            JobHandle handle = client.submit(once(job));
            while (handle.status().json().get("end_time") == null) {
                Thread.sleep(20);
            }
            return handle.status();
        }
    }
}
