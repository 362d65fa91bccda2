package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;

import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.util.Collections;
import org.junit.jupiter.api.Test;

class JobTest {
    @Test
    void settersDoNotModifyTheOriginal() {
        Job template = Job.of("order.ship").nodeGroup("trade").param("a", "1");
        Job one = template.taskId("ship-1").param("b", "2");
        assertEquals("{\"kind\":\"order.ship\",\"node_group\":\"trade\",\"params\":{\"a\":\"1\"}}", template.toJson());
        assertEquals("{\"a\":\"1\",\"b\":\"2\"}", Json.write(one.params()));
        assertNotEquals(template, one);
    }

    @Test
    void fieldsUseTheHttpApiNames() {
        Job job = Job.of("k")
                .cron("0 0 2 * * ?", ZoneId.of("Asia/Shanghai"), DstRule.SKIP_SECOND)
                .retries(3)
                .retryBackoff(Duration.ofSeconds(1), Duration.ofHours(1))
                .misfire(5)
                .onConflict(OnConflict.REPLACE)
                .feedbackTo("shop");
        assertEquals(
                "{\"kind\":\"k\",\"cron\":{\"expression\":\"0 0 2 * * ?\",\"time_zone\":\"Asia/Shanghai\",\"dst\":\"SKIP_SECOND\"},"
                        + "\"retry\":{\"retries_max\":3,\"exponential\":{\"initial\":\"1000ms\",\"max\":\"3600000ms\"}},"
                        + "\"misfire\":{\"catch_up\":5},\"on_conflict\":\"REPLACE\",\"submit_node_group\":\"shop\",\"need_feedback\":true}",
                job.toJson());
    }

    @Test
    void lastScheduleAndLastPayloadWin() {
        Job job = Job.of("k")
                .cron("@hourly")
                .triggerTime(Instant.EPOCH)
                .repeat(Duration.ofSeconds(1), 3)
                .payload("text")
                .payload(new byte[] {1});
        assertEquals(
                "{\"kind\":\"k\",\"repeat\":{\"interval\":\"1000ms\",\"count\":3},\"payload_base64\":\"AQ==\"}",
                job.toJson());
        assertEquals(
                "{\"kind\":\"k\",\"params\":{}}",
                Job.of("k").param("a", "b").params(Collections.emptyMap()).toJson());
    }

    @Test
    void reportsAreEncoded() {
        for (ReportOn runs : ReportOn.values()) {
            Job job = Job.changes().notifyReportOn(runs);
            assertEquals("{\"notify\":{\"report_on\":\"" + runs + "\"}}", job.toJson());
        }
    }

    @Test
    void closingFailuresIsEncoded() {
        Job job = Job.changes().closeFailures(CloseFailures.ON_SUCCESS);
        assertEquals("{\"close_failures\":\"ON_SUCCESS\"}", job.toJson());
    }

    @Test
    void approversAndFinishWithinAreEncoded() {
        Job restricted = Job.changes()
                .steps(Collections.singletonList(Step.approval("review").approvers("ann")));
        Job limited = Job.changes().notifyFinishWithin(Duration.ofSeconds(1));
        assertEquals(
                "{\"steps\":[{\"name\":\"review\",\"approval\":true,\"approvers\":[\"ann\"]}]}", restricted.toJson());
        assertEquals("{\"notify\":{\"finish_within\":\"1000ms\"}}", limited.toJson());
    }

    @Test
    void metadataUsesTheHttpApiNames() {
        Job job = Job.changes()
                .description("Invoices")
                .owner("billing")
                .tags(Collections.singletonList("eu"))
                .notifyOnFailure(true)
                .notifyFailuresInARow(3)
                .notifyOnRecovery(false)
                .notifyRunningLongerThan(Duration.ofSeconds(1))
                .notifyNoSuccessFor(null);
        assertEquals(
                "{\"description\":\"Invoices\",\"owner\":\"billing\",\"tags\":[\"eu\"],\"notify\":{\"on_failure\":true,"
                        + "\"failures_in_a_row\":3,\"on_recovery\":false,\"running_longer_than\":\"1000ms\","
                        + "\"no_success_for\":null}}",
                job.toJson());
        assertEquals(Collections.singletonList("eu"), job.tags());
    }
}
