package io.github.raftsman.lts;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.raftsman.JobClient;
import io.github.raftsman.JobLogLine;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.stream.Collectors;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIf;
import org.junit.jupiter.api.io.TempDir;

/** Runs applications written for LTS against a Raftsman cluster. */
@Timeout(300)
@EnabledIf(value = "io.github.raftsman.lts.Cluster#isAvailable", disabledReason = "no server: pass -Draftsman.binary=PATH")
class ProgramsTest {
    private static final int ORDERS = 200;

    @TempDir static Path classes;
    @TempDir Path directory;

    @BeforeAll
    static void the_programs_compile_against_lts_and_raftsman() throws Exception {
        Program.compile(Program.ltsClassPath(), classes.resolve("lts"));
        Program.compile(Program.raftsmanClassPath(), classes.resolve("raftsman"));
    }

    private Program shop(Cluster cluster) throws Exception {
        Program shop = new Program("com.example.shop.Shop", classes.resolve("raftsman"), directory.resolve("shop.log"), cluster.addresses(), directory.toString());
        shop.await("STARTED", 60, program -> !program.output("STARTED").isEmpty());
        return shop;
    }

    @Test
    void no_job_is_lost_or_duplicated_when_the_leader_dies() throws Exception {
        try (Cluster cluster = new Cluster(directory).start(); Program shop = shop(cluster)) {
            shop.send("submit tick cron=0/1_*_*_*_*_? rely=false");
            shop.send("submit beat count=20 interval=500 rely=false");
            for (int i = 0; i < ORDERS; i++) {
                // Every tenth order succeeds only on its retry.
                shop.send("submit order-" + i + " sku=" + i + (i % 10 == 0 ? " retries=3 does=later-once" : ""));
                if (i == ORDERS / 2) {
                    shop.await("the feedback of the first orders", 60, program -> program.output("HEARD order-").size() > ORDERS / 4);
                    cluster.killLeader();
                }
            }
            shop.await("the feedback of all orders and beats", 120,
                    program -> program.output("HEARD order-").size() >= ORDERS && program.output("HEARD beat ").size() >= 20);
            shop.send("cancel tick");
            shop.await("the cancel response", 60, program -> !program.output("CANCELLED tick true").isEmpty());
            assertEquals(0, shop.end());

            assertEquals(ORDERS, assertUnique(shop.output("HEARD order-")).size());
            assertEquals(ORDERS + ORDERS / 10, assertUnique(shop.output("RAN order-")).size());
            assertEquals(20, assertUnique(shop.output("HEARD beat ")).size());
            assertEquals(20, assertUnique(shop.output("RAN beat ")).size());
            assertTicksOfEachSecond(assertUnique(shop.output("RAN tick ")));
            assertLinesInTheJobLog(cluster);
        }
    }

    @Test
    void jobs_submitted_while_the_cluster_is_down_run_once_after_it_starts() throws Exception {
        try (Cluster cluster = new Cluster(directory)) {
            try (Program shop = shop(cluster)) {
                shop.send("submit early");
                shop.send("submit early2");
                shop.await("the responses for both saved jobs", 60, program -> program.output("SUBMITTED early").size() == 2);
                assertEquals(java.util.Arrays.asList("SUBMITTED early true 12", "SUBMITTED early2 true 12"), shop.output("SUBMITTED early"));
            }
            cluster.start();
            try (Program shop = shop(cluster)) {
                shop.await("the feedback of both jobs", 60, program -> program.output("HEARD early").size() == 2);
                assertEquals(2, assertUnique(shop.output("RAN early")).size());
                assertEquals(0, shop.end());
            }
        }
    }

    @Test
    void spring_beans_and_the_boot_starter_work() throws Exception {
        try (Cluster cluster = new Cluster(directory).start();
                Program methods = new Program("com.example.spring.Dispatching", classes.resolve("raftsman"), directory.resolve("spring.log"), cluster.addresses());
                Program boot = new Program("com.example.boot.Application", classes.resolve("raftsman"), directory.resolve("boot.log"),
                        "--spring.main.banner-mode=off", "--logging.level.root=WARN",
                        "--lts.jobclient.cluster-name=test", "--lts.jobclient.node-group=callers", "--lts.jobclient.use-retry-client=false",
                        "--lts.jobclient.registry-address=" + cluster.addresses(),
                        "--lts.tasktracker.cluster-name=test", "--lts.tasktracker.node-group=greeters", "--lts.tasktracker.work-threads=2",
                        "--lts.tasktracker.registry-address=" + cluster.addresses(), "--lts.tasktracker.data-path=" + directory,
                        "--lts.tasktracker.configs.job.fail.store=mapdb")) {
            methods.await("both dispatched jobs", 60, program -> program.output("MAIL send-mail").size() == 1 && program.output("SMS").size() == 1);
            boot.await("the feedback and the master change", 60, program -> program.output("HEARD hello hello world true").size() == 1 && program.output("MASTER greeters true").size() == 1);
            assertEquals(1, boot.output("RAN hello").size());
            assertEquals(0, methods.end());
            assertEquals(0, boot.end());
        }
    }

    /** Reduces each line to its task, run and retry, and asserts that there are no duplicates. */
    private static List<String> assertUnique(List<String> lines) {
        List<String> cycles = lines.stream().map(line -> line.replaceAll(" (repeated|job|timed)=.*", "")).collect(Collectors.toList());
        List<String> duplicates = new ArrayList<>(cycles);
        new HashSet<>(cycles).forEach(duplicates::remove);
        assertEquals(new ArrayList<>(), duplicates, "duplicate lines");
        return cycles;
    }

    private static void assertTicksOfEachSecond(List<String> ticks) {
        List<Long> seconds = ticks.stream().map(tick -> Long.parseLong(tick.replaceAll(".* seq=(\\d+)000 .*", "$1"))).sorted().collect(Collectors.toList());
        long first = seconds.get(0);
        long last = seconds.get(seconds.size() - 1);
        assertEquals(last - first + 1, seconds.size(), "a second was skipped: " + seconds);
        assertTrue(seconds.size() > 3, "the cron job must keep running through the leader failure: " + seconds);
    }

    private static void assertLinesInTheJobLog(Cluster cluster) {
        try (JobClient client = cluster.client()) {
            List<String> lines = client.task("trade", "order-7").logs().stream()
                    .filter(line -> line.type().equals("BIZ")).map(JobLogLine::text).collect(Collectors.toList());
            assertEquals(java.util.Collections.singletonList("order order-7"), lines);
        }
    }
}
