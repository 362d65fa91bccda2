package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import org.junit.jupiter.api.Test;

/** Tests that a job keeps its defaults on the way into a step or an outbox. */
class DefinitionDefaultsTest {
    private static final JobDefinition<Integer, Void> SHIP = JobDefinition.of("ship", Integer.class, Void.class)
            .defaults(job -> job.nodeGroup("trade")
                    .retries(5)
                    .timeout(Duration.ofMinutes(2))
                    .param("carrier", "post")
                    .gate("depot")
                    .gateKey("north")
                    .taskId("only-for-jobs")
                    .cron("@daily")
                    .owner("ann"));

    private static Step byHand(String name) {
        return Step.of(name, "ship")
                .contentType("application/json")
                .nodeGroup("trade")
                .retries(5)
                .timeout(Duration.ofMinutes(2))
                .param("carrier", "post")
                .gate("depot");
    }

    @Test
    void aStepTakesTheOptionsThatStepsHave() {
        assertEquals(byHand("ship").gateKey("north").json(), Step.of(SHIP).json());
    }

    @Test
    void settersOverrideTheDefinition() {
        assertEquals(
                byHand("second").retries(1).gateKeyFromItem().json(),
                Step.of("second", SHIP).retries(1).gateKeyFromItem().json());
    }

    @Test
    void aWorkflowDefinitionBecomesANestedStep() {
        JobDefinition<String, Void> flow = JobDefinition.of("flow", String.class, Void.class)
                .defaults(job -> job.steps(java.util.Collections.singletonList(Step.of("a"))));
        assertEquals(Step.nested("flow", Step.of("a")).json(), Step.of(flow).json());
    }

    @Test
    void aPreparedJobHasTheDefaultsOfTheClient() {
        JobDefinition<String, Void> send =
                JobDefinition.of("send", String.class, Void.class).defaults(job -> job.retries(1));
        Job defaults = Job.of("send").nodeGroup("shop").retries(3).retryDelay(Duration.ofSeconds(7));
        try (JobClient client = JobClient.builder().defaults(defaults).build()) {
            Job expected = defaults.retries(1).payload(new byte[] {'x'}).contentType(Texts.MEDIA_TYPE);
            assertEquals(expected, client.prepare(send, "x"));
        }
    }

    @Test
    void aStringThatLooksLikeJsonIsTextUnlessItsDefinitionNamesAType() {
        JobDefinition<String, Void> text = JobDefinition.of("send", String.class, Void.class);
        JobDefinition<String, Void> json = text.defaults(job -> job.contentType("application/json"));
        try (JobClient client = JobClient.builder().build()) {
            assertEquals(Texts.MEDIA_TYPE, client.prepare(text, "{}").contentType());
            assertEquals("application/json", client.prepare(json, "{}").contentType());
        }
    }
}
