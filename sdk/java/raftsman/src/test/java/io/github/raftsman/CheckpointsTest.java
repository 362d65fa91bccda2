package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Covers the tester, the annotations and Java's exceptions. The conformance suite covers the calls on a cluster. */
@Timeout(60)
class CheckpointsTest {
    private static final Duration HOUR = Duration.ofHours(1);

    private final List<String> effects = new ArrayList<>();

    private static TestRun<String> run(JobRunner runner) {
        return JobTester.of(TaskTracker.builder("g").runner(runner)).run(Job.of("k"));
    }

    private Result fulfil(JobContext job) {
        List<Long> charges = job.once("charge", new TypeRef<List<Long>>() {}, () -> {
            effects.add("charge");
            return Arrays.asList(7L);
        });
        job.waitFor("cool-off", HOUR);
        return Result.success(charges.get(0) + job.receive("packed", String.class, HOUR) + job.retries());
    }

    @Test
    void resumedRunSkipsFinishedWorkAndReceivesItsSignal() {
        TestRun<String> first = run(this::fulfil);
        assertTrue(first.result().isParked());
        assertTrue(first.checkpoints().get(1).isPending());
        assertEquals("7box0", first.resume().signal("packed", "box").resume().value());
        assertEquals(Arrays.asList("charge"), effects);
    }

    @Test
    void resumingWithoutTheSignalTimesOut() {
        assertFailed("timed out", run(this::fulfil).resume().resume());
    }

    @Test
    void cursorAndKeySurviveAFailure() {
        TestRun<String> first = run(job -> {
            effects.add(job.checkpointKey("row"));
            job.save("row", job.load("row", Long.class).orElse(0L) + 1);
            throw new IllegalStateException("broken");
        });
        assertEquals("2", first.resume().checkpoints().get(0).text());
        assertEquals(effects.get(0), effects.get(1));
    }

    @Test
    void parkingPassesCatchBlocksAndFutures() {
        TestRun<String> caught = run(job -> {
            try {
                job.snooze(HOUR);
            } catch (RuntimeException e) {
                effects.add("handler");
            }
            return null;
        });
        assertTrue(caught.result().isParked());
        assertEquals(Collections.emptyList(), effects);
        TestRun<String> wrapped =
                run(job -> CompletableFuture.supplyAsync(() -> fulfil(job)).get());
        assertTrue(wrapped.result().isParked());
    }

    @Test
    void invalidCallFailsTheRunEvenIfItIsCaught() {
        assertInvalid("65537 bytes", job -> job.save("a", new byte[65_537]));
        assertInvalid("name is invalid", job -> job.once("", () -> effects.add("work")));
        assertInvalid("cannot emit", job -> job.once("a", () -> job.emit(Arrays.asList("item"))));
        assertInvalid("366 days", job -> job.waitFor("a", Duration.ofDays(367)));
        assertEquals(Collections.emptyList(), effects);
    }

    private static void assertInvalid(String problem, Consumer<JobContext> call) {
        CaughtErrors caught = new CaughtErrors();
        assertFailed(problem, run(job -> {
            caught.swallow(() -> call.accept(job));
            return Result.success();
        }));
        caught.assertTypes(PermanentFailureException.class);
    }

    private static void assertFailed(String problem, TestRun<String> run) {
        assertEquals(Action.EXECUTE_FAILED, run.result().action());
        assertTrue(run.result().error().contains(problem), run.toString());
    }

    @Test
    void markedRunNeitherWaitsNorResumes() {
        TestRun<String> marked = run(job -> {
            job.atMostOnce();
            return fulfil(job);
        });
        assertFailed("cannot wait", marked);
        assertThrows(IllegalStateException.class, marked::resume);
    }

    @Test
    void drainingJobContinuesAtItsCursor() {
        JobTester tester = JobTester.of(TaskTracker.builder("g").runner(job -> {
            for (int row = job.load("row", Integer.class).orElse(0); row < 2; row++) {
                effects.add("row " + row);
                job.save("row", row + 1);
                if (job.isDraining()) {
                    job.snooze(Duration.ZERO);
                }
            }
            return Result.success("done");
        }));
        assertEquals(
                "done", tester.draining(true).run(Job.of("k")).resume().resume().value());
        assertEquals(Arrays.asList("row 0", "row 1"), effects);
        assertEquals("done", tester.run(Job.of("k")).value());
    }

    private Result decide(JobContext job) {
        ReceivedSignal<String> decision = job.receiveAny(Arrays.asList("yes", "no"), String.class, HOUR);
        job.waitFor("cool-off", HOUR);
        return Result.success(decision + ", then " + job.receive("yes", String.class));
    }

    @Test
    void receiveAnyKeepsItsWinnerAndLeavesTheLoserUnread() {
        TestRun<String> decided = run(this::decide).signal("no", "Ann").resume();
        assertEquals("no: Ann, then Bob", decided.signal("yes", "Bob").resume().value());
    }

    @Test
    void timeoutOfReceiveAnyIsFinal() {
        TestRun<String> expired = run(this::decide).resume();
        assertFailed("\"no+yes\": timed out waiting for the signal \"yes\" or \"no\"", expired);
        assertFailed("timed out", expired.signal("no", "late").resume());
    }

    @Test
    void testerEnforcesAtMostOnce() {
        TaskTracker.Builder worker = TaskTracker.builder("g");
        JobDefinition<String, Void> charge = JobDefinition.of("charge", String.class, Void.class);
        worker.runner(charge.defaults(job -> job.atMostOnce(true)), (payload, job) -> {
            throw new IllegalStateException("declined");
        });
        TestRun<String> failed = JobTester.of(worker).run(Job.of("charge").atMostOnce(false));
        assertThrows(IllegalStateException.class, failed::resume);
    }

    static class Sweeper {
        @JobRunnerItem(value = "sweep", atMostOnce = true)
        @JobCron(fixedDelay = "30s")
        @JobCron(fixedDelay = "-", name = "disabled")
        void sweep() {}
    }

    static class TwoTimings {
        @JobRunnerItem("k")
        @JobCron(value = "@daily", fixedDelay = "30s")
        void run() {}
    }

    static class RetriedAtMostOnce {
        @JobRunnerItem(value = "k", atMostOnce = true, retries = 1)
        void run() {}
    }

    @Test
    void annotationsDeclareBothOptionsAndRejectContradictions() {
        List<Schedule> schedules =
                TaskTracker.builder("g").runners(new Sweeper()).registry.schedules("g");
        Job expected = Job.of("sweep").taskId("sweep").nodeGroup("g").onConflict(OnConflict.REPLACE);
        assertEquals(1, schedules.size());
        assertEquals(expected.fixedDelay(true).repeat(Duration.ofSeconds(30)).atMostOnce(true), schedules.get(0).job);
        assertThrows(SettingException.class, () -> JobTester.ofMethods(new TwoTimings()));
        assertThrows(SettingException.class, () -> JobTester.ofMethods(new RetriedAtMostOnce()));
    }
}
