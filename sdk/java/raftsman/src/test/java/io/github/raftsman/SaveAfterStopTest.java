package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.github.raftsman.FakeJobTracker.Response;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CancellationException;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Covers how a save treats Java's interrupts. The conformance suite covers the other exemptions. */
@Timeout(60)
class SaveAfterStopTest {
    private static final Duration FOREVER = Duration.ofDays(1);

    private final AtomicInteger saves = new AtomicInteger();

    /** Runs a job that is cancelled as soon as it starts, and returns the reported action. */
    private Object runCancelled(JobRunner runner) throws Exception {
        TaskTracker.Builder worker =
                TaskTracker.builder("g").stopsWithProcess(false).runner(runner);
        try (FakeJobTracker cluster = new FakeJobTracker();
                TaskTracker tracker = worker.addresses(cluster.address()).build()) {
            cluster.on("POST /v1/checkpoints/write", request -> {
                saves.incrementAndGet();
                return Response.ok("{\"execution\":\"1\",\"checkpoint\":{\"name\":\"row\",\"kind\":\"CURSOR\"}}");
            });
            cluster.push("1", "k", "");
            cluster.stop("1", "cancelled");
            tracker.start();
            Map<String, Object> result = cluster.awaitResult();
            return result.get("action");
        }
    }

    private static void workUntilInterrupted() {
        while (!Thread.currentThread().isInterrupted()) {
            OpenCalls.pause(OpenCalls.TICK);
        }
    }

    @Test
    void runnerThatSwallowsTheStopOfASaveDoesNotSucceed() throws Exception {
        Object action = runCancelled(job -> {
            workUntilInterrupted();
            try {
                job.save("row", "1");
            } catch (CancellationException stop) {
                job.save("row", "2");
            }
            return Result.success();
        });
        assertEquals("EXECUTE_EXCEPTION", action);
        assertEquals(2, saves.get());
    }

    @Test
    void handlerOfAnInterruptContinuesAfterItsSave() throws Exception {
        Object action = runCancelled(job -> {
            assertThrows(InterruptedException.class, () -> Thread.sleep(FOREVER.toMillis()));
            job.save("row", "1");
            return Result.later("cleaned up");
        });
        assertEquals("EXECUTE_LATER", action);
    }

    @Test
    void loopThatHasSwallowedTheInterruptEndsAtItsSecondSave() throws Exception {
        Object action = runCancelled(job -> {
            assertThrows(InterruptedException.class, () -> Thread.sleep(FOREVER.toMillis()));
            for (int row = 0; row < 10; row++) {
                job.save("row", String.valueOf(row));
            }
            return Result.success();
        });
        assertEquals("EXECUTE_EXCEPTION", action);
        assertEquals(2, saves.get());
    }
}
