package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.github.raftsman.FakeJobTracker.Response;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.Pipe;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Covers how the rule for stops treats Java's interrupts. The conformance suite covers the rest. */
@Timeout(60)
class SaveAfterStopTest {
    private static final Duration FOREVER = Duration.ofDays(1);

    private final AtomicInteger saves = new AtomicInteger();
    private final CaughtErrors caught = new CaughtErrors();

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

    private void assertInterrupted(JobRunner runner) throws Exception {
        assertEquals("EXECUTE_EXCEPTION", runCancelled(runner));
        assertEquals(0, saves.get());
    }

    @Test
    void loopThatTestsTheFlagDoesNotSucceed() throws Exception {
        assertInterrupted(job -> {
            while (!Thread.currentThread().isInterrupted()) {
                LockSupport.parkNanos(OpenCalls.TICK.toNanos());
            }
            return Result.success();
        });
    }

    @Test
    void handlerThatRestoresTheFlagDoesNotSucceed() throws Exception {
        assertInterrupted(job -> {
            caught.swallow(() -> Thread.sleep(FOREVER.toMillis()));
            Thread.currentThread().interrupt();
            return Result.success();
        });
        caught.assertTypes(InterruptedException.class);
    }

    @Test
    void runnerWhoseChannelWasClosedByTheInterruptDoesNotSucceed() throws Exception {
        assertInterrupted(job -> {
            Pipe pipe = Pipe.open();
            caught.swallow(() -> pipe.source().read(ByteBuffer.allocate(1)));
            pipe.sink().close();
            return Result.success();
        });
        caught.assertTypes(IOException.class);
    }

    @Test
    void loopThatToleratesBadRowsEndsAtItsSave() throws Exception {
        assertInterrupted(job -> {
            caught.swallow(() -> Thread.sleep(FOREVER.toMillis()));
            caught.swallow(() -> job.save("row", "1"));
            return Result.success();
        });
        caught.assertTypes(InterruptedException.class, JobStoppedError.class);
    }

    @Test
    void cleanupCanBlockAndSave() throws Exception {
        Object action = runCancelled(job -> {
            workUntilInterrupted();
            job.cleanup(() -> {
                Thread.sleep(1);
                job.save("row", "1");
            });
            return Result.success();
        });
        assertEquals("EXECUTE_EXCEPTION", action);
        assertEquals(1, saves.get());
    }
}
