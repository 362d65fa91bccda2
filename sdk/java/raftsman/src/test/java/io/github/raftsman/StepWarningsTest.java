package io.github.raftsman;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

class StepWarningsTest {
    private final List<String> logged = new ArrayList<>();
    private final StepWarnings warnings = new StepWarnings(logged::add);

    @Test
    void omittedDefaultsAreNamedOnce() {
        Job defaults = Job.of("ship").retries(3).gate("carrier").nodeGroup("trade");
        Step ship = Step.of("ship").retries(1);
        Job workflow = Job.workflow(ship, Step.nested("again", ship)).nodeGroup("trade");
        warnings.checkDefaults(workflow.json(), kind -> kind.equals("ship") ? defaults : null);
        assertEquals(1, logged.size());
        assertTrue(logged.get(0).contains("[gate]"), logged.get(0));
    }

    @Test
    void onlyAJsonStringThatKeepsItsQuotesIsNamed() {
        warnings.checkText("plain", "text/plain", "ann".getBytes(UTF_8));
        warnings.checkText("labelled", "application/json", "\"ann\"".getBytes(UTF_8));
        warnings.checkText("mail", "text/plain", "\"ann\"".getBytes(UTF_8));
        assertEquals(1, logged.size());
        assertTrue(logged.get(0).contains("mail"), logged.get(0));
    }
}
