package com.example.outbox;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.raftsman.Gate;
import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobFilter;
import io.github.raftsman.JobMiddleware;
import io.github.raftsman.JobStatus;
import io.github.raftsman.NotFoundException;
import io.github.raftsman.RaftsmanException;
import io.github.raftsman.SubmittedJob;
import io.github.raftsman.testing.DevCluster;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.UUID;
import java.util.function.Function;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;

/** Tests the guide's outbox recipe on H2, and the cluster fixture that it runs against. */
@EnabledIfSystemProperty(named = "raftsman.binary", matches = ".+")
@Timeout(60)
class OutboxTest {
    private static DevCluster cluster;

    private final String owner = UUID.randomUUID().toString();
    // The development cluster has a TaskTracker for this kind.
    private final Job echo = Job.of("echo").owner(owner).payload("hello");
    private final JobClient client = cluster.client().build();
    private final Connection database = DriverManager.getConnection("jdbc:h2:mem:");

    OutboxTest() throws SQLException {
        try (Statement statement = database.createStatement()) {
            statement.execute(Outbox.TABLE);
        }
    }

    @BeforeAll
    static void startCluster() {
        cluster = DevCluster.start(System.getProperty("raftsman.binary"));
    }

    @AfterAll
    static void stopCluster() {
        cluster.close();
    }

    @AfterEach
    void close() throws SQLException {
        client.close();
        database.close();
    }

    private List<JobStatus> jobs() {
        return client.jobs(JobFilter.all().owner(owner));
    }

    private int rows() throws SQLException {
        try (Statement statement = database.createStatement();
                ResultSet count = statement.executeQuery("SELECT COUNT(*) FROM outbox")) {
            count.next();
            return count.getInt(1);
        }
    }

    @Test
    void onlyACommittedTransactionCreatesAJob() throws SQLException {
        database.setAutoCommit(false);
        Outbox.add(database, echo.payload("rolled back"));
        database.rollback();
        Outbox.add(database, echo);
        database.commit();
        database.setAutoCommit(true);
        assertEquals(1, Outbox.relay(database, client));
        assertEquals(1, jobs().size());
        assertEquals("hello", client.job(jobs().get(0).jobId()).result().text());
        assertEquals(0, rows());
    }

    @Test
    void relayThatDiesBeforeTheDeleteCreatesOneJob() throws SQLException {
        JobMiddleware dies = new JobMiddleware() {
            @Override
            public List<SubmittedJob> submit(List<Job> jobs, Function<List<Job>, List<SubmittedJob>> next) {
                next.apply(jobs).get(0).result().orThrow();
                throw new IllegalStateException("the relay dies after the job has finished");
            }
        };
        Outbox.add(database, echo);
        try (JobClient dying = cluster.client().middleware(dies).build();
                JobClient redeployed = redeployedClient()) {
            assertThrows(IllegalStateException.class, () -> Outbox.relay(database, dying));
            assertThrows(IllegalStateException.class, () -> Outbox.relay(database, dying));
            assertEquals(1, Outbox.relay(database, redeployed));
        }
        assertEquals(1, jobs().size());
        assertEquals(0, rows());
    }

    @Test
    void rejectedRowIsKeptAndDoesNotBlockTheOthers() throws SQLException {
        Outbox.add(database, echo.retries(-5));
        Outbox.add(database, echo);
        assertEquals(2, Outbox.relay(database, client));
        assertEquals(0, Outbox.relay(database, client));
        assertEquals(1, jobs().size());
        assertEquals(1, rows());
    }

    private String onlyRowId() throws SQLException {
        try (Statement statement = database.createStatement();
                ResultSet row = statement.executeQuery("SELECT id FROM outbox")) {
            assertTrue(row.next(), "the row was deleted");
            return row.getString(1);
        }
    }

    /** Returns the client of a later release, whose other defaults change the request. */
    private static JobClient redeployedClient() {
        return cluster.client().defaults(Job.of("echo").retries(9)).build();
    }

    private static void assertMismatch(JobClient submitter, Job job, String key) {
        assertEquals(
                "IDEMPOTENCY_MISMATCH",
                assertThrows(RaftsmanException.class, () -> submitter.submit(job, key))
                        .reason());
    }

    @Test
    void anotherTraceContextIsNotAMismatch() {
        Job first = echo.trace("00-000000000000000000000000000000a1-00000000000000a1-01", null);
        Job second = echo.trace("00-000000000000000000000000000000b2-00000000000000b2-01", "shop=2");
        assertEquals(
                client.submit(first, owner).jobId(),
                client.submit(second, owner).jobId());
    }

    @Test
    void rowThatWasSubmittedWithOtherDefaultsIsDeleted() throws SQLException {
        for (Job job : Arrays.asList(echo, echo.taskId(owner))) {
            Outbox.add(database, job);
            client.submit(job, onlyRowId()).result().orThrow();
            try (JobClient redeployed = redeployedClient()) {
                assertMismatch(redeployed, job, onlyRowId());
                assertEquals(1, Outbox.relay(database, redeployed));
            }
            assertEquals(0, rows());
        }
        assertEquals(2, jobs().size());
    }

    @Test
    void rejectionBehindAMismatchDoesNotLoseTheRow() throws SQLException {
        Job gated = echo.gate(owner);
        Outbox.add(database, gated);
        String id = onlyRowId();
        // An earlier relay died before it could record this rejection.
        assertThrows(NotFoundException.class, () -> client.submit(gated, id));
        try (JobClient redeployed = redeployedClient()) {
            assertMismatch(redeployed, gated, id);
            assertEquals(1, Outbox.relay(database, redeployed));
        }
        assertEquals(id, onlyRowId());
        assertEquals(0, Outbox.relay(database, client));
    }

    @Test
    void rejectedRowIsSubmittedUnderANewKeyOnceItsGateExists() throws SQLException {
        Job gated = echo.gate(owner);
        Outbox.add(database, gated);
        Outbox.relay(database, client);
        String id = onlyRowId();
        client.gates("default").set(Gate.of(owner).totalConcurrency(1));
        assertEquals(
                "GATE_NOT_FOUND",
                assertThrows(NotFoundException.class, () -> client.submit(gated, id))
                        .reason());
        Outbox.retry(database, id);
        assertEquals(1, Outbox.relay(database, client));
        assertEquals(1, jobs().size());
        assertEquals(0, rows());
    }

    @Test
    void guideShowsTheTestedCode() throws IOException {
        String source = read("src/test/java/com/example/outbox/Outbox.java");
        assertTrue(read("../docs/outbox.md").contains(source.substring(source.indexOf("final class"))));
    }

    private static String read(String path) throws IOException {
        return new String(Files.readAllBytes(Paths.get(path)), StandardCharsets.UTF_8);
    }

    @Test
    void fixtureExplainsAMissingProgram() {
        assertTrue(assertThrows(UncheckedIOException.class, () -> DevCluster.start("./no-such-raftsman"))
                .getMessage()
                .contains("set RAFTSMAN_BINARY"));
    }

    @Test
    void fullGroupDoesNotBlockOtherGroups() throws Exception {
        String binary = System.getProperty("raftsman.binary");
        try (DevCluster limited = DevCluster.start(binary);
                JobClient relay = limited.client().requestTimeout(Duration.ZERO).build();
                JobClient admin = limited.client().build();
                Statement statement = database.createStatement()) {
            admin.call("POST", "/v1/limits", "{\"changes\":[{\"name\":\"group_waiting_max\",\"value\":1}]}");
            // The leader notices a full group shortly after the submit that fills it.
            RaftsmanException full = assertThrows(RaftsmanException.class, () -> {
                while (true) {
                    relay.submit(echo.nodeGroup("full"));
                    Thread.sleep(20);
                }
            });
            assertEquals("BUSY", full.reason());
            Outbox.add(database, echo.nodeGroup("full"));
            String postponed = onlyRowId();
            Outbox.add(database, echo.nodeGroup("free"));
            assertEquals(2, Outbox.relay(database, relay));
            assertEquals(postponed, onlyRowId());
            admin.call("POST", "/v1/limits", "{\"changes\":[{\"name\":\"group_waiting_max\",\"value\":10000}]}");
            statement.execute("UPDATE outbox SET retry_at = 0");
            assertEquals(1, Outbox.relay(database, admin));
            assertEquals(0, rows());
        }
    }
}
