package io.github.raftsman.lts;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Path;
import java.util.List;
import java.util.TreeSet;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import org.junit.jupiter.api.io.TempDir;

/** Runs one application on the original LTS and on Raftsman, both on Java 8, and compares the output. */
@Timeout(300)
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

    @TempDir Path directory;

    @Test
    void an_application_behaves_the_same_on_lts_and_raftsman() throws Exception {
        Program.compile(Program.ltsClassPath(), directory.resolve("classes"));
        TreeSet<String> ltsOutput;
        try (OriginalLts lts = new OriginalLts(directory).start()) {
            ltsOutput = runScenario(OriginalLts.jars(), lts.registryAddress());
        }
        try (Cluster cluster = new Cluster(directory).start()) {
            assertEquals(String.join("\n", ltsOutput), String.join("\n", runScenario(Program.raftsmanClassPath(), cluster.addresses())));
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
