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

/** Runs applications that are written for LTS. */
@Timeout(300)
@EnabledIf(value = "io.github.raftsman.lts.Cluster#isAvailable", disabledReason = "no server: pass -Draftsman.binary=PATH")
class ProgramsTest {
    private static final int ORDERS = 200;

    @TempDir static Path classes;
    @TempDir Path directory;

    @BeforeAll
    static void the_programs_compile_against_lts_and_against_this() throws Exception {
        Program.compile(Program.lts(), classes.resolve("lts"));
        Program.compile(Program.here(), classes.resolve("raftsman"));
    }

    private Program shop(Cluster cluster) throws Exception {
        Program shop = new Program("com.example.shop.Shop", classes.resolve("raftsman"), directory.resolve("shop.log"), cluster.addresses(), directory.toString());
        shop.await("STARTED", 60, program -> !program.said("STARTED").isEmpty());
        return shop;
    }

    @Test
    void nothing_is_lost_or_doubled_when_the_leader_dies() throws Exception {
        try (Cluster cluster = new Cluster(directory).start(); Program shop = shop(cluster)) {
            shop.tell("submit tick cron=0/1_*_*_*_*_? rely=false");
            shop.tell("submit beat count=20 interval=500 rely=false");
            for (int i = 0; i < ORDERS; i++) {
                // Each tenth comes only with its retry.
                shop.tell("submit order-" + i + " sku=" + i + (i % 10 == 0 ? " retries=3 does=later-once" : ""));
                if (i == ORDERS / 2) {
                    shop.await("half of the orders", 60, program -> program.said("HEARD order-").size() > ORDERS / 4);
                    cluster.killLeader();
                }
            }
            shop.await("the end of all orders and beats", 120,
                    program -> program.said("HEARD order-").size() >= ORDERS && program.said("HEARD beat ").size() >= 20);
            shop.tell("cancel tick");
            shop.await("the cancel", 60, program -> !program.said("CANCELLED tick true").isEmpty());
            assertEquals(0, shop.end());

            assertEquals(ORDERS, once(shop.said("HEARD order-")).size());
            assertEquals(ORDERS + ORDERS / 10, once(shop.said("RAN order-")).size());
            assertEquals(20, once(shop.said("HEARD beat ")).size());
            assertEquals(20, once(shop.said("RAN beat ")).size());
            assertTicksOfEachSecond(once(shop.said("RAN tick ")));
            assertLinesInTheJobLog(cluster);
        }
    }

    @Test
    void what_is_submitted_while_nobody_is_there_runs_once_when_somebody_is() throws Exception {
        try (Cluster cluster = new Cluster(directory)) {
            try (Program shop = shop(cluster)) {
                shop.tell("submit early");
                shop.tell("submit early2");
                shop.await("that it is kept", 60, program -> program.said("SUBMITTED early").size() == 2);
                assertEquals(java.util.Arrays.asList("SUBMITTED early true 12", "SUBMITTED early2 true 12"), shop.said("SUBMITTED early"));
            }
            cluster.start();
            try (Program shop = shop(cluster)) {
                shop.await("the end of both", 60, program -> program.said("HEARD early").size() == 2);
                assertEquals(2, once(shop.said("RAN early")).size());
                assertEquals(0, shop.end());
            }
        }
    }

    @Test
    void springs_beans_and_the_boot_starter_work() throws Exception {
        try (Cluster cluster = new Cluster(directory).start();
                Program methods = new Program("com.example.spring.Dispatching", classes.resolve("raftsman"), directory.resolve("spring.log"), cluster.addresses());
                Program boot = new Program("com.example.boot.Application", classes.resolve("raftsman"), directory.resolve("boot.log"),
                        "--spring.main.banner-mode=off", "--logging.level.root=WARN",
                        "--lts.jobclient.cluster-name=test", "--lts.jobclient.node-group=callers", "--lts.jobclient.use-retry-client=false",
                        "--lts.jobclient.registry-address=" + cluster.addresses(),
                        "--lts.tasktracker.cluster-name=test", "--lts.tasktracker.node-group=greeters", "--lts.tasktracker.work-threads=2",
                        "--lts.tasktracker.registry-address=" + cluster.addresses(), "--lts.tasktracker.data-path=" + directory,
                        "--lts.tasktracker.configs.job.fail.store=mapdb")) {
            methods.await("that it sent", 60, program -> program.said("MAIL send-mail").size() == 1 && program.said("SMS").size() == 1);
            boot.await("hello, and heard it", 60, program -> program.said("HEARD hello hello world true").size() == 1 && program.said("MASTER greeters true").size() == 1);
            assertEquals(1, boot.said("RAN hello").size());
            assertEquals(0, methods.end());
            assertEquals(0, boot.end());
        }
    }

    /** The task, the cycle and the retry of each line, which no two have in common. */
    private static List<String> once(List<String> said) {
        List<String> cycles = said.stream().map(line -> line.replaceAll(" (repeated|job|timed)=.*", "")).collect(Collectors.toList());
        List<String> doubled = new ArrayList<>(cycles);
        new HashSet<>(cycles).forEach(doubled::remove);
        assertEquals(new ArrayList<>(), doubled, "came twice");
        return cycles;
    }

    private static void assertTicksOfEachSecond(List<String> ticks) {
        List<Long> seconds = ticks.stream().map(tick -> Long.parseLong(tick.replaceAll(".* seq=(\\d+)000 .*", "$1"))).sorted().collect(Collectors.toList());
        long first = seconds.get(0);
        long last = seconds.get(seconds.size() - 1);
        assertEquals(last - first + 1, seconds.size(), "a second was left out: " + seconds);
        assertTrue(seconds.size() > 3, "it ticked through the death of the leader: " + seconds);
    }

    private static void assertLinesInTheJobLog(Cluster cluster) {
        try (JobClient client = cluster.client()) {
            List<String> lines = client.task("trade", "order-7").logs().stream()
                    .filter(line -> line.type().equals("BIZ")).map(JobLogLine::text).collect(Collectors.toList());
            assertEquals(java.util.Collections.singletonList("order order-7"), lines);
        }
    }
}
