package com.example.outbox;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobFilter;
import io.github.raftsman.JobMiddleware;
import io.github.raftsman.JobStatus;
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
                JobClient redeployed =
                        cluster.client().defaults(Job.of("echo").retries(9)).build()) {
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
}
