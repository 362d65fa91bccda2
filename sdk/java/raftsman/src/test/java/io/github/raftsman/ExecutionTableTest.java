package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(60)
class ExecutionTableTest {
    private final ExecutionTable table = new ExecutionTable(null, () -> 2);

    private void finish(String execution) {
        table.replace(Completion.restore("{\"completed\":{\"execution\":\"" + execution + "\"}}"));
    }

    @Test
    void resultWaitsForOthersOnlyUntilTheDeadline() throws InterruptedException {
        finish("1");
        long deadline = MonotonicClock.deadlineAfter(Duration.ofMillis(20));
        table.awaitMoreFinished(16, deadline);
        assertTrue(MonotonicClock.hasPassed(deadline));
        assertEquals(1, table.takeFinished().size());
    }

    @Test
    void resultsDoNotWaitWhenTheyHoldAllSlots() throws InterruptedException {
        finish("1");
        finish("2");
        table.awaitMoreFinished(16, MonotonicClock.deadlineAfter(Duration.ofHours(1)));
        assertEquals(2, table.takeFinished().size());
    }
}
