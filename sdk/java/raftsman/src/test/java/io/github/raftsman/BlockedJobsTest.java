package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests jobs that ignore the interrupt after their run timeout. */
@Timeout(60)
class BlockedJobsTest {
    private static final String TIMEOUT = ",\"run_timeout\":\"10ms\"";

    @Test
    void slotsAreReplacedUpToTheLimitAndThenTheTaskTrackerFails() throws Exception {
        Semaphore release = new Semaphore(0);
        try (FakeJobTracker cluster = new FakeJobTracker();
                TaskTracker tracker = TaskTracker.builder("trade")
                        .addresses(cluster.address())
                        .stopsWithProcess(false)
                        .concurrency(1)
                        .runner("ping", job -> Result.success())
                        .runner("hang", job -> {
                            release.acquireUninterruptibly();
                            return Result.success();
                        })
                        .build()) {
            cluster.terminateGrace = "10ms";
            tracker.start();
            cluster.push("1", "hang", TIMEOUT);
            assertEquals(
                    "EXECUTE_FAILED",
                    cluster.awaitResult().get("action"),
                    "a retry would run concurrently with the blocked thread");
            cluster.push("2", "ping", "");
            assertEquals("2", cluster.awaitResult().get("execution"));
            assertTrue(tracker.isConnected());

            cluster.push("3", "hang", TIMEOUT);
            RaftsmanException failure = assertThrows(RaftsmanException.class, tracker::join);
            assertEquals("TOO_MANY_BLOCKED_JOBS", failure.reason());
            assertTrue(failure.getMessage().startsWith("2 jobs are blocked"), failure.getMessage());
            assertFalse(tracker.isConnected());
        } finally {
            release.release(2);
        }
    }
}
