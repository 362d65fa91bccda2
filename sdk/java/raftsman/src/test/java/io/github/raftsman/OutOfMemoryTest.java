package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.UnsynchronizedAppenderBase;
import io.github.raftsman.FakeJobTracker.RecordedRequest;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.slf4j.LoggerFactory;

/** Tests which job an OutOfMemoryError counts against. The errors are thrown, and the heap is never full. */
@Timeout(60)
class OutOfMemoryTest {
    private final SharedHeap heap = new SharedHeap();
    private final Semaphore started = new Semaphore(0);
    private final Semaphore release = new Semaphore(0);
    private final AtomicInteger starts = new AtomicInteger();
    private final List<JobFailure> failures = new CopyOnWriteArrayList<>();
    private FakeJobTracker cluster;
    private FakeJobTracker otherGroup;
    private TaskTracker neighbour;
    private TaskTracker tracker;

    @BeforeEach
    void start() throws IOException {
        cluster = new FakeJobTracker();
        otherGroup = new FakeJobTracker();
    }

    @AfterEach
    void stop() {
        release.release(10);
        tracker.close();
        if (neighbour != null) {
            neighbour.close();
        }
        cluster.close();
        otherGroup.close();
    }

    private TaskTracker.Builder worker(FakeJobTracker of, JobRunner runner) {
        of.stopWorkingAfter = "1h";
        TaskTracker.Builder worker = TaskTracker.builder("heap")
                .addresses(of.address())
                .stopsWithProcess(false)
                .runner("work", runner);
        worker.heap = heap;
        return worker;
    }

    private void run(JobRunner runner, String fields) {
        cluster.push("1", "work", fields);
        tracker = worker(cluster, job -> {
                    starts.incrementAndGet();
                    return runner.run(job);
                })
                .onFailure(failures::add)
                .start();
    }

    private void startNeighbour() throws InterruptedException {
        otherGroup.push("9", "work", "");
        neighbour = worker(otherGroup, job -> {
                    started.release();
                    release.acquire();
                    return null;
                })
                .start();
        started.acquire();
    }

    private static Result exhaust(JobContext job) {
        throw new OutOfMemoryError("Java heap space");
    }

    private void awaitPoll(boolean listsExecution) throws InterruptedException {
        RecordedRequest request = cluster.await(next -> next.route.equals("POST /v1/poll")
                ? (next.lists("running", "1") || next.lists("owed", "1")) == listsExecution
                : !next.route.equals("POST /v1/report"));
        assertEquals("POST /v1/poll", request.route);
    }

    private void assertDropped() throws InterruptedException {
        RecordedRequest request = cluster.await(next -> !next.route.equals("POST /v1/poll"));
        assertEquals("POST /v1/report", request.route);
        assertTrue(request.toString().contains("OutOfMemoryError"), request.toString());
        awaitPoll(false);
        assertEquals(List.of(), failures);
        assertTrue(tracker.health().isLive());
    }

    private void assertFailed() throws InterruptedException {
        Map<String, Object> result = cluster.awaitResult();
        assertEquals("EXECUTE_EXCEPTION", result.get("action"));
        assertTrue(Json.text(result, "error", "").contains("OutOfMemoryError"), result.toString());
        assertEquals(1, failures.size());
    }

    @Test
    void errorBesideAnotherJobDropsTheExecution() throws InterruptedException {
        startNeighbour();
        run(OutOfMemoryTest::exhaust, "");
        assertDropped();

        // A new leader delivers the execution again, until a poll lists it.
        cluster.push("1", "work", "");
        awaitPoll(true);
        awaitPoll(false);
        assertEquals(1, starts.get());
    }

    @Test
    void causeCountsAfterTheNeighbourHasEnded() throws InterruptedException {
        startNeighbour();
        run(
                job -> {
                    release.release();
                    otherGroup.awaitResult();
                    throw new IllegalStateException(new IOException(new OutOfMemoryError()));
                },
                "");
        assertDropped();
    }

    @Test
    void causeOfAReturnedFailureCounts() throws InterruptedException {
        startNeighbour();
        run(job -> Result.failed("cannot convert").causedBy(new OutOfMemoryError()), "");
        assertDropped();
    }

    @Test
    void errorOfAJobThatRanAloneIsItsFailure() throws InterruptedException {
        startNeighbour();
        release.release();
        otherGroup.awaitResult();
        run(OutOfMemoryTest::exhaust, "");
        assertFailed();
    }

    @Test
    void atMostOnceJobFailsWithItsError() throws InterruptedException {
        startNeighbour();
        run(OutOfMemoryTest::exhaust, ",\"at_most_once\":true");
        assertFailed();
    }

    @Test
    void errorWhileAFailureIsDescribedDoesNotStopTheWorker() throws InterruptedException {
        startNeighbour();
        run(
                job -> {
                    throw new IllegalStateException() {
                        private static final long serialVersionUID = 1L;
                        private final AtomicBoolean wasPrinted = new AtomicBoolean();

                        @Override
                        public String getMessage() {
                            if (wasPrinted.getAndSet(true)) {
                                throw new OutOfMemoryError();
                            }
                            return "";
                        }
                    };
                },
                "");
        assertDropped();
    }

    @Test
    void slowLogIsNotBlamedOnAMissingHook() throws InterruptedException {
        List<String> messages = new CopyOnWriteArrayList<>();
        UnsynchronizedAppenderBase<ILoggingEvent> appender = new UnsynchronizedAppenderBase<>() {
            @Override
            protected void append(ILoggingEvent event) {
                messages.add(event.getMessage());
                if (event.getMessage().contains("no paper")) {
                    release.acquireUninterruptibly();
                }
            }
        };
        Logger logger = (Logger) LoggerFactory.getLogger(TaskTracker.class);
        appender.start();
        logger.addAppender(appender);
        try {
            cluster.push("1", "work", "");
            tracker = worker(cluster, job -> Result.failed("no paper")).start();
            assertEquals("EXECUTE_FAILED", cluster.awaitResult().get("action"));
            assertTrue(messages.toString().contains("no paper"), messages.toString());
            assertFalse(messages.toString().contains("failure hook"), messages.toString());
        } finally {
            logger.detachAppender(appender);
        }
    }
}
