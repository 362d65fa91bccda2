package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.AppenderBase;
import java.io.IOException;
import java.util.Arrays;
import java.util.Map;
import java.util.OptionalInt;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.slf4j.LoggerFactory;
import org.slf4j.MDC;

/** Tests what a failure leaves in the hook, the log and the cluster, where it depends on Java's threads. */
@Timeout(60)
class FailureHookTest {
    private static final String TIMEOUT = ",\"run_timeout\":\"500ms\"";

    private final BlockingQueue<JobFailure> failures = new LinkedBlockingQueue<>();
    private final BlockingQueue<ILoggingEvent> events = new LinkedBlockingQueue<>();
    private final Logger logger = (Logger) LoggerFactory.getLogger(TaskTracker.class);
    private final AppenderBase<ILoggingEvent> appender = new AppenderBase<ILoggingEvent>() {
        @Override
        protected void append(ILoggingEvent event) {
            event.prepareForDeferredProcessing();
            events.add(event);
        }
    };
    private final Semaphore release = new Semaphore(0);
    private FakeJobTracker cluster;
    private TaskTracker.Builder worker;

    @BeforeEach
    void start() throws IOException {
        appender.start();
        logger.addAppender(appender);
        cluster = new FakeJobTracker();
        cluster.stopWorkingAfter = "1h";
        worker = TaskTracker.builder("hooks")
                .addresses(cluster.address())
                .stopsWithProcess(false)
                .onFailure(failures::add)
                .runner("waits", job -> waitForThePrinter())
                .runner("blocks", job -> ignoreInterrupts())
                .runner("fails", job -> Result.failed("no paper"));
    }

    @AfterEach
    void stop() {
        release.release(10);
        cluster.close();
        logger.detachAppender(appender);
    }

    private Result waitForThePrinter() throws InterruptedException {
        release.acquire();
        return null;
    }

    private Result ignoreInterrupts() {
        release.acquireUninterruptibly();
        return null;
    }

    private Map<String, Object> resultOf(String kind, String fields) throws InterruptedException {
        cluster.push("1", kind, fields);
        try (TaskTracker tracker = worker.build()) {
            tracker.start();
            return cluster.awaitResult();
        }
    }

    private ILoggingEvent awaitLog(String text) throws InterruptedException {
        ILoggingEvent event = events.take();
        return event.getMessage().contains(text) ? event : awaitLog(text);
    }

    private static void assertMentions(String text, Object actual) {
        assertTrue(String.valueOf(actual).contains(text), String.valueOf(actual));
    }

    @Test
    void timeoutHasTheStackOfTheJobsThread() throws InterruptedException {
        assertMentions("waitForThePrinter", resultOf("waits", TIMEOUT).get("error"));
        JobFailure failure = failures.remove();
        assertEquals(FailureCause.TIMEOUT, failure.cause());
        assertMentions("waitForThePrinter", Arrays.toString(failure.error().getStackTrace()));
        assertTrue(failures.isEmpty());
    }

    @Test
    void blockedJobShowsItsStackAndReachesTheHook() throws InterruptedException {
        cluster.terminateGrace = "10ms";
        assertMentions(
                "ignoreInterrupts",
                resultOf("blocks", TIMEOUT + ",\"retries_left\":2").get("error"));
        assertMentions("ignoreInterrupts", awaitLog("still running").getMessage());
        JobFailure failure = failures.remove();
        assertEquals(OptionalInt.of(0), failure.retriesLeft());
        assertTrue(failures.isEmpty());
        assertEquals(FailureCause.TIMEOUT, failure.cause());
        assertMentions("ignoreInterrupts", Arrays.toString(failure.error().getStackTrace()));
    }

    @Test
    void noRetriesAreLeftAfterAnAtMostOnceMark() {
        worker.runner("pays", job -> {
            job.atMostOnce();
            throw new IOException("no answer");
        });
        JobTester.of(worker).run(Job.of("pays").retries(3));
        assertEquals(OptionalInt.of(0), failures.remove().retriesLeft());
    }

    @Test
    void lossInASecretPayloadIsReportedWithoutItsValue() {
        worker.runner(JobDefinition.of("hooks.pin", Boolean.class, Void.class), (pin, job) -> null);
        String error = JobTester.of(worker)
                .run(Job.of("hooks.pin").payload("7391").secretPayload(true))
                .result()
                .error();
        assertMentions("the payload is secret", error);
        assertFalse(error.contains("7391"), error);
    }

    @Test
    void timeoutThatTheClusterNoticesFirstIsATimeout() throws InterruptedException {
        cluster.stop("1", "run timeout");
        resultOf("waits", ",\"run_timeout\":\"1h\"");
        assertEquals(FailureCause.TIMEOUT, failures.remove().cause());
    }

    @Test
    void cancelIsNeitherAnErrorNorAFailure() throws InterruptedException {
        cluster.stop("1", "cancelled");
        resultOf("waits", ",\"run_timeout\":\"1h\"");
        assertEquals(Level.WARN, awaitLog("job waits").getLevel());
        assertTrue(failures.isEmpty());
    }

    @Test
    void brokenAndHangingHooksDoNotChangeTheResult() throws InterruptedException {
        worker.onFailure(failure -> {
            throw new AssertionError("broken hook");
        });
        worker.onFailure(failure -> ignoreInterrupts());
        assertEquals("no paper", resultOf("fails", ",\"retries_left\":2").get("error"));
        assertEquals(OptionalInt.of(2), failures.remove().job().retriesLeft());
        assertEquals("broken hook", awaitLog("hook threw").getThrowableProxy().getMessage());
    }

    @Test
    void failureIsLoggedWithTheKeysThatMiddlewareHasRemoved() throws InterruptedException {
        worker.middleware(new JobMiddleware() {
            @Override
            public Result execute(JobContext job, JobRunner next) throws Exception {
                MDC.put("request", "r7");
                try {
                    return next.run(job);
                } finally {
                    MDC.remove("request");
                }
            }
        });
        JobTester.of(worker).run(Job.of("fails").retries(3));
        assertEquals("r7", awaitLog("job fails").getMDCPropertyMap().get("request"));
        assertNull(MDC.get("request"));
        assertEquals(OptionalInt.of(3), failures.remove().job().retriesLeft());
    }

    static final class Queues {
        @JobRunnerItem(value = "hooks.mail", nodeGroup = "hooks-mail")
        void mail() {}

        @JobRunnerItem(value = "hooks.media", nodeGroup = "hooks-media")
        void media() {}
    }

    @Test
    void onlyARunnerWhoseGroupNoTaskTrackerServesIsReported() throws InterruptedException {
        TaskTracker.Builder mail = TaskTracker.builder("hooks-mail").addresses(cluster.address());
        try (TaskTracker second = mail.runners(new Queues()).build();
                TaskTracker first = worker.runners(new Queues()).build()) {
            first.start();
            second.start();
            assertMentions("the runner of hooks.media", awaitLog("belongs to").getMessage());
        }
        assertFalse(events.stream().anyMatch(event -> event.getMessage().contains("belongs to")));
    }
}
