package io.github.raftsman.lts;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Path;
import java.util.List;
import java.util.TreeSet;
import java.util.function.Function;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import org.junit.jupiter.api.io.TempDir;

/** Runs an application and a table of scenarios on the original LTS and on Raftsman, both on Java 8, and compares the output. */
@Timeout(600)
@Tag("original-lts")
@EnabledIfSystemProperty(named = "lts.itself", matches = ".+")
class OriginalLtsComparisonTest {
    private static final String[] JOBS = {
        "submit plain sku=book-1",
        "submit nothing does=nothing",
        "submit no-action does=no-action",
        "submit failed does=fail",
        "submit broken does=boom",
        "submit never-ready does=later retries=2",
        "submit ready-soon does=later-once retries=3",
        "submit timed in=1500",
        "submit beat count=2 interval=2000",
        "submit tick cron=0/2_*_*_*_*_?",
        "submit unheard feedback=false",
        "submit far in=600000",
        "submit far in=600000",
        "submit far in=600000 replace=true",
        "cancel far",
        "cancel nobody",
    };
    private static final int FEEDBACK_TASKS = 10;

    private static final String FAR_CRON = "cron=0_0_3_1_1_?_2090";
    /**
     * The task id, the steps for {@code Scenarios}, the events on LTS and, if they differ, those on Raftsman. The migration
     * guide gives the reason for each difference.
     */
    private static final String[][] SCENARIOS = {
        {"plain-successor", "submit A hold; runs 1; submit B; submit C; release", "A B"},
        {"replacing-successor", "submit A hold; runs 1; submit B replace; submit C; release", "A B"},
        {"successor-ends-retries", "submit A hold fail retries=2; runs 1; submit B; release", "A B"},
        {"negative-time", "submit A at=-1", "A"},
        {"largest-time", "submit A at=" + Long.MAX_VALUE + "; cancel", "cancelled"},
        {"count-restarts", "submit A every=15 count=5; runs 2; submit B replace every=900 count=5", "A#0 A#1 B#0"},
        {"slow-repeat", "submit A slow every=1 count=3", "A#0 A#1 A#2 A#3", "A#0 A#1 A#2"},
        {"failing-repeat", "submit A fail retries=1 every=15 count=2; runs 4; cancel",
            "A#0 A#0-retry A#0 A#0-retry cancelled", "A#0 A#0-retry A#1 A#1-retry not-found"},
        {"identical-repeat", "submit A replace every=900 count=5; runs 1; submit A replace every=900 count=5", "A#0 A#0", "A#0"},
        {"cancelled-successor", "submit A hold fail retries=1; runs 1; submit B; cancel; release", "A cancelled A-retry", "A cancelled"},
        {"overlap-and-plain", "submit A overlap " + FAR_CRON + "; submit B", "B", "rejected"},
        {"overlap-and-replace", "submit A overlap " + FAR_CRON + "; submit B replace", "B", "rejected"},
        {"cancel-and-resubmit", "submit A hold cron=0/2_*_*_*_*_?; runs 1; cancel; submit B hold-forever cron=0/2_*_*_*_*_?; release", "A cancelled", "A cancelled B"},
        {"replace-running-cron", "submit A hold cron=0/2_*_*_*_*_?; runs 1; submit B replace; release; runs 2; cancel", "A B cancelled", "A B not-found"},
        {"many-params", "submit A params=200", "A", "rejected"},
    };

    @TempDir Path directory;

    @Test
    void an_application_behaves_the_same_on_lts_and_raftsman() throws Exception {
        Program.compile(Program.ltsClassPath(), directory.resolve("classes"));
        TreeSet<String> ltsOutput;
        try (OriginalLts lts = new OriginalLts(directory).start()) {
            ltsOutput = runScenario(OriginalLts.jars(), lts.registryAddress());
            assertScenarios(OriginalLts.jars(), lts.registryAddress(), row -> row[2]);
        }
        try (Cluster cluster = new Cluster(directory).start()) {
            assertEquals(String.join("\n", ltsOutput), String.join("\n", runScenario(Program.raftsmanClassPath(), cluster.addresses())));
            assertScenarios(Program.raftsmanClassPath(), cluster.addresses(), row -> row[row.length - 1]);
        }
    }

    private void assertScenarios(String classPath, String address, Function<String[], String> eventsOf) throws Exception {
        try (Program program = new Program(OriginalLts.java(), classPath, "com.example.scenarios.Scenarios", directory.resolve("classes"),
                directory.resolve("scenarios.log"), address, directory.toString())) {
            program.await("STARTED", 120, started -> !started.output("STARTED").isEmpty());
            TreeSet<String> expected = new TreeSet<>();
            for (String[] row : SCENARIOS) {
                String events = eventsOf.apply(row);
                long executions = events.chars().filter(Character::isUpperCase).count();
                program.send(row[0] + ": " + row[1] + "; runs " + executions);
                expected.add("RESULT " + row[0] + ": " + events);
            }
            program.await("every result", 240, running -> running.output("RESULT").size() == SCENARIOS.length);
            assertEquals(String.join("\n", expected), String.join("\n", new TreeSet<>(program.output("RESULT"))), address);
        }
    }

    /** Runs the shop through the jobs and returns its normalized output. */
    private TreeSet<String> runScenario(String classPath, String address) throws Exception {
        // Only the class path differs between the two runs, as for an application that swaps its dependency.
        try (Program shop = new Program(OriginalLts.java(), classPath, "com.example.shop.Shop", directory.resolve("classes"), directory.resolve("shop.log"),
                address, directory.toString())) {
            shop.await("STARTED", 60, program -> !program.output("STARTED").isEmpty());
            for (String job : JOBS) {
                shop.send(job);
            }
            shop.await("the feedback of every job", 120, program -> tasks(program.output("HEARD ")).size() == FEEDBACK_TASKS && program.output("CANCELLED").size() == 2);
            shop.send("cancel tick");
            shop.await("the cancel response", 60, program -> program.output("CANCELLED").size() == 3);
            shop.end();
            return shop.output("").stream().filter(line -> !line.startsWith("MASTER")).map(OriginalLtsComparisonTest::normalize).collect(Collectors.toCollection(TreeSet::new));
        }
    }

    private static TreeSet<String> tasks(List<String> feedback) {
        return feedback.stream().map(line -> line.split(" ")[1]).collect(Collectors.toCollection(TreeSet::new));
    }

    /**
     * Removes times and known differences: LTS counts one more cycle, prints an interval of 0, and words a failed
     * cancel differently.
     */
    private static String normalize(String line) {
        return line.replaceAll("seq=\\d+ | repeated=\\d+|\"repeatInterval\":0,|,\"triggerTime\":\\d+|(?<=false) (Job maybe|the job does not exist).*|(?<=boom).at com.example.*", "");
    }
}
