package io.github.raftsman;

import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.util.Arrays;
import java.util.List;

/** Jobs that together set every job field through the public API. */
final class JobExamples {
    private static final Instant FUTURE = Instant.parse("2099-01-01T00:00:00Z");
    private static final Duration MINUTE = Duration.ofMinutes(1);
    private static final Duration HOUR = Duration.ofHours(1);
    private static final Job JOB = Job.of("k");

    private JobExamples() {}

    static List<Job> all() {
        Gate limited = Gate.of("limited").concurrency(2).totalConcurrency(4).rate("5/s").burst(2).totalRate("50/s").totalBurst(7).holdPerRun()
                .breaker(Breaker.of(5).probe(Duration.ofSeconds(2), MINUTE).giveUpAfter(HOUR));
        return Arrays.asList(
                plain(),
                JOB.triggerTime(FUTURE).retries(3).retryBackoff(Duration.ofSeconds(2), MINUTE, 10),
                JOB.taskId("delay").triggerDelay(HOUR),
                JOB.cron("0 2 * * *", ZoneId.of("Asia/Shanghai"), DstRule.SKIP_FIRST)
                        .calendar("office")
                        .shift(1)
                        .misfire(0)
                        .misfireAfter(HOUR)
                        .closeFailures(CloseFailures.ON_SUCCESS)
                        .startTime(FUTURE.minus(Duration.ofDays(365)))
                        .endTime(FUTURE)
                        .spread(MINUTE),
                JOB.repeat(HOUR, 3, FUTURE)
                        .relyOnPrevCycle(false)
                        .misfire(2)
                        .notifyOnFailure(false)
                        .notifyFailuresInARow(2)
                        .notifyOnRecovery(false)
                        .notifyRunningLongerThan(HOUR)
                        .notifyNoSuccessFor(Duration.ofDays(1))
                        .notifyFinishWithin(Duration.ofHours(4))
                        .notifyReportOn(ReportOn.OUTPUT),
                JOB.shards(2).parallel(1).tolerate(1),
                JOB.repeat(HOUR).fixedDelay(true).countRuns(true).atMostOnce(true),
                JOB.onDemand().failureHandler("example.failed").reclaimsMax(1),
                JOB.payload("hunter2").secretPayload(true),
                JOB.autoShards(),
                JOB.broadcast(),
                JOB.taskId("debounced").debounce(HOUR, HOUR.multipliedBy(2)),
                JOB.gate(limited).gateKey("acme"),
                JOB.gate(Gate.of("ordered").ordered().haltOnFailure()),
                workflow());
    }

    private static Job plain() {
        return JOB.taskId("plain")
                .realTime()
                .payload("hi")
                .contentType("text/plain")
                .param("a", "b")
                .secretParam("password", "hunter2")
                .priority(5)
                .retries(3)
                .retryDelay(Duration.ofSeconds(5))
                .timeout(MINUTE)
                .startDeadline(HOUR)
                .onConflict(OnConflict.REJECT)
                .feedbackTo("shop")
                .trace("00-0123456789abcdef0123456789abcdef-0123456789abcdef-01", "vendor=1")
                .description("text")
                .owner("ann")
                .tags(Arrays.asList("eu"))
                .label("gpu", "a100")
                .stickyKey("a")
                .maySpawn("resize", "photos");
    }

    private static Job workflow() {
        Step first = Step.of("first", "k")
                .payload("hi")
                .contentType("text/plain")
                .param("a", "b")
                .priority(5)
                .retries(2)
                .retryBackoff(Duration.ofSeconds(2), MINUTE, 10)
                .timeout(MINUTE)
                .startDeadline(HOUR)
                .label("gpu", "a100")
                .maySpawn("resize")
                .needsFeedback();
        Gate hosts = Gate.of("hosts").concurrency(2);
        return Job.workflow(
                        first,
                        Step.of("next", "k").payloadFrom("first").delay(MINUTE).approvers("ann"),
                        Step.of("items", "k").itemsFrom("first").parallel(2).tolerate(1).gate(hosts).gateKeyFromItem().sticky(),
                        Step.of("shards", "k").shards(2).nodeGroup("elsewhere"),
                        Step.of("announce", "k").onlyIf(Condition.param("env", "test").negate()).optional().secrets("key"),
                        Step.of("migrate", "k").onlyIf(Condition.field("first", "changed", "true")),
                        Step.signal("packed", "packed"),
                        Step.of("pay", "k").atMostOnce(),
                        Step.of("auto", "k").autoShards(),
                        Step.of("all", "k").broadcast(),
                        Step.nested("nested", Step.of("inner", "k")).onFailure(OnFailure.STOP),
                        Step.of("page", "k").after("first").when(When.FAILURE))
                .secretParam("key", "example")
                .submitNodeGroup("shop")
                .onFailure(OnFailure.STOP);
    }
}
