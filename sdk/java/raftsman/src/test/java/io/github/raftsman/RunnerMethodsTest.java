package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.Arrays;
import java.util.HashSet;
import java.util.Map;
import org.junit.jupiter.api.Test;

class RunnerMethodsTest {
    static class Parent {
        @JobRunnerItem("inherited")
        String inherited() {
            return "from the parent";
        }
    }

    static class Shipping extends Parent {
        @JobRunnerItem({"order.ship", "订单"})
        public Result ship(JobContext job, BizLogger log) {
            return Result.later("later");
        }

        @JobRunnerItem("nothing")
        public void nothing() {}

        @JobRunnerItem("broken")
        public byte[] broken() {
            throw new IllegalStateException("as it was thrown");
        }
    }

    static class InvalidReturnType {
        @JobRunnerItem("wrong")
        public int wrong() {
            return 1;
        }
    }

    @Test
    void methodsBecomeRunnersOfTheirKinds() throws Exception {
        Map<String, JobRunner> runners = RunnerMethods.of(new Shipping());
        assertEquals(
                new HashSet<>(Arrays.asList("order.ship", "订单", "nothing", "broken", "inherited")), runners.keySet());
        assertEquals("from the parent", runners.get("inherited").run(null).text());
        assertEquals(Action.EXECUTE_SUCCESS, runners.get("nothing").run(null).action());
        assertEquals(
                "as it was thrown",
                assertThrows(
                                IllegalStateException.class,
                                () -> runners.get("broken").run(null))
                        .getMessage());
    }

    @Test
    void invalidRunnerIsRejectedWithTheAllowedSignatures() {
        assertEquals(
                true,
                assertThrows(SettingException.class, () -> RunnerMethods.of(new InvalidReturnType()))
                        .getMessage()
                        .endsWith("returns a Result, a String, a byte[] or void"));
        assertThrows(SettingException.class, () -> RunnerMethods.of(new Object()));
    }
}
