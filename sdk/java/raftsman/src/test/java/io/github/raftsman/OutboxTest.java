package io.github.raftsman;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** Tests submits in a transaction. The recording transport shows whether a job was also submitted directly. */
class OutboxTest {
    private static final JobDefinition<String, String> GREET = JobDefinition.of("greet", String.class, String.class);
    private static final Job JOB = Job.of("k");

    private static final class Transaction {
        final List<String> rows = new ArrayList<>();
    }

    private final Transaction transaction = new Transaction();
    private final RecordingTransport transport = new RecordingTransport();
    private final JobClient.Builder builder =
            JobClient.builder().transport(transport).outbox(Transaction.class, (open, row) -> open.rows.add(row));

    private String row(Job job) {
        builder.build().inTransaction(transaction).submit(job);
        return transaction.rows.removeLast();
    }

    @Test
    void rowsAreWrittenInOrderWithDefaultsAndMiddleware() {
        builder.defaults(Job.of("greet").retries(3)).nodeGroup("shop").middleware(new JobMiddleware() {
            @Override
            public List<SubmittedJob> submit(List<Job> jobs, Function<List<Job>, List<SubmittedJob>> next) {
                List<SubmittedJob> submitted = next.apply(
                        jobs.stream().map(job -> job.param("tenant", "acme")).toList());
                submitted.forEach(job -> assertEquals("", job.jobId()));
                return submitted;
            }
        });
        JobClient client = builder.build();
        client.inTransaction(transaction).submit(GREET, "Ann", job -> job.taskId("first"));
        client.inTransaction(transaction).submitAll(List.of(JOB.taskId("second"), JOB));

        List<Job> jobs = transaction.rows.stream().map(Job::fromJson).toList();
        assertEquals(3, jobs.size());
        assertEquals("second", jobs.get(1).taskId());
        assertNotNull(jobs.get(2).taskId());
        assertEquals("acme", jobs.get(2).params().get("tenant"));
        assertEquals(client.outboxJson(GREET, "Ann", job -> job.taskId("first")), transaction.rows.get(0));
        assertTrue(transaction.rows.get(0).contains("\"retries_max\":3"));
        assertTrue(transaction.rows.get(0).contains("\"submit_node_group\":\"shop\""));
    }

    @Test
    void invalidJobPreventsEveryInsertOfItsCall() {
        TransactionSubmitter submitter = builder.build().inTransaction(transaction);
        assertThrows(InvalidRequestException.class, () -> submitter.submitAll(List.of(JOB, JOB.retries(-1))));
        assertEquals(List.of(), transaction.rows);
        assertEquals(List.of(), transport.jobs());
    }

    @Test
    void errorOfTheInsertIsNeitherWrappedNorRetried() {
        SQLException failure = new SQLException("no such table");
        builder.outbox(Transaction.class, (open, row) -> {
            open.rows.add(row);
            throw failure;
        });
        TransactionSubmitter submitter = builder.build().inTransaction(transaction);
        assertSame(failure, assertThrows(SQLException.class, () -> submitter.submitAll(List.of(JOB, JOB))));
        assertEquals(1, transaction.rows.size());
        assertEquals(List.of(), transport.jobs());
    }

    @Test
    void unusableTransactionNeverBecomesADirectSubmit() {
        assertThrows(NullPointerException.class, () -> builder.build().inTransaction(null));
        assertThrows(
                SettingException.class,
                () -> builder.build().inTransaction("text").submit(JOB));
        assertEquals(List.of(), transport.jobs());
        try (JobClient plain = JobClient.builder().build()) {
            SettingException error = assertThrows(SettingException.class, () -> plain.inTransaction(transaction));
            assertTrue(error.getMessage().contains("Builder.outbox"));
        }
        assertThrows(SettingException.class, JobClient.builder().currentTransaction(() -> null)::build);
    }

    @Test
    void recordingClientNeedsNoOutboxAndItsJobsCanRun() {
        JobClient client = JobClient.builder().transport(transport).build();
        client.inTransaction(transaction).submit(GREET, "Ann");
        client.submit(GREET, "Bob");
        assertThrows(
                InvalidRequestException.class,
                () -> client.inTransaction(transaction).submit(JOB.kind("")));

        assertEquals(List.of("Ann", "Bob"), transport.payloads(GREET));
        assertSame(transaction, transport.transactionOf(transport.jobs().get(0)));
        assertNull(transport.transactionOf(transport.jobs().get(1)));
        JobTester tester = JobTester.of(TaskTracker.builder("default").runner(GREET, (who, job) -> "hello " + who));
        assertEquals("hello Ann", tester.run(transport.jobs().get(0)).value());
    }

    @Test
    void currentTransactionTakesOrdinarySubmitsButNoIdempotencyKey() {
        JobClient client = builder.currentTransaction(() -> transaction).build();
        TypedHandle<String> typed = client.submit(GREET, "Ann");
        SubmittedJob batched = client.submitAll(List.of(JOB)).get(0);
        assertEquals(2, transaction.rows.size());
        assertEquals(Outcome.IN_OUTBOX, typed.outcome());
        assertEquals(Outcome.IN_OUTBOX, batched.outcome());
        for (Executable call : List.<Executable>of(
                typed::get,
                typed::jobId,
                typed::isCreated,
                batched::jobId,
                batched::isCreated,
                batched::revision,
                batched::isUnchanged,
                batched::cancel,
                batched::latestRun)) {
            assertEquals(
                    "IN_OUTBOX", assertThrows(RaftsmanException.class, call).reason());
        }
        for (Executable call :
                List.<Executable>of(() -> client.submit(JOB, "key"), () -> client.submitAll(List.of(JOB), "key"))) {
            assertEquals(Set.of("request_id"), violations(call));
        }
        assertEquals(2, transport.jobs().size());
    }

    @Test
    void submitIsDirectWithoutACurrentTransaction() {
        assertTrue(builder.currentTransaction(() -> null).build().submit(JOB).isCreated());
        assertNull(transport.transactionOf(transport.jobs().get(0)));
    }

    @Test
    void onlyStrictObjectsAndArraysAreEmbedded() {
        String deep = "[".repeat(100_000) + "]".repeat(100_000);
        for (String json : List.of("{}", "[ ]", "{\"a\" : [-0.50e+3, true, null, {\"订\":\"\\u00e9\\n\"}]}", deep)) {
            assertTrue(row(JOB.payload(json.getBytes(UTF_8))).contains("\"payload\":" + json), json);
        }
        for (String text : List.of(
                "",
                "7",
                "null",
                "\"a\"",
                " {}",
                "{} ",
                "{}\0",
                "{}{}",
                "{},\"priority\":1",
                "[01]",
                "[+1]",
                "[1.]",
                "[.5]",
                "[1e]",
                "[-]",
                "[NaN]",
                "[1,]",
                "[,1]",
                "[1 2]",
                "[1}",
                "{\"a\"}",
                "{\"a\":}",
                "{1:1}",
                "{\"a\":1,}",
                "[\"\n\"]",
                "[\"\\x\"]",
                "[\"\\u12\"]",
                "[\"\\u１２３４\"]",
                "[\"a",
                "[",
                "订单")) {
            Map<String, Object> row = Json.read(row(JOB.payload(text.getBytes(UTF_8))));
            assertEquals(text, row.get("payload"));
            assertFalse(row.containsKey("payload_base64"));
        }
    }

    @Test
    void bytesThatAreNotTextStayBase64() {
        byte[] surrogate = {(byte) 0xed, (byte) 0xa0, (byte) 0x80};
        String row = row(JOB.payload(surrogate));
        assertArrayEquals(surrogate, Job.fromJson(row).payload());
        assertFalse(row.contains("\"payload\""));
    }

    @Test
    void payloadOfAStepIsReadable() {
        Step step = Step.of("k").payload("{\"id\":7}".getBytes(UTF_8));
        assertTrue(row(Job.workflow(Step.nested("outer", step))).contains("\"payload\":{\"id\":7}"));
    }

    @Test
    void jobAtEveryLimitIsAccepted() {
        Job job = Job.of("😀".repeat(64))
                .taskId("😀".repeat(256))
                .payload("\0".repeat(1 << 20))
                .param("p", "é".repeat(32_767))
                .secretParam("s", "")
                .tags(Collections.nCopies(17, "same"))
                .gate("g")
                .gateKey("é".repeat(128))
                .owner("")
                .failureHandler("")
                .retries(10_000)
                .retryDelay(Duration.ZERO)
                .misfireAfter(Duration.ZERO)
                .timeout(Duration.ofDays(3660))
                .triggerDelay(Duration.ZERO);
        assertEquals(job.taskId(), Job.fromJson(row(job)).taskId());
        assertNotNull(row(Job.fromJson("{\"command\":\"true\",\"run_timeout\":\"1h30m\"}")));
    }

    @Test
    void violationsHaveTheFieldNamesOfTheServer() {
        Duration second = Duration.ofSeconds(1);
        Step large = Step.of("k").payload("x".repeat(1 << 20));
        for (Map.Entry<String, Job> invalid : List.of(
                Map.entry("payload", JOB.payload("é".repeat((1 << 19) + 1))),
                Map.entry("task_id", JOB.taskId("a\u0085")),
                Map.entry("params", JOB.param("p", "é".repeat(32_767)).secretParam("s", "x")),
                Map.entry("tags[1]", JOB.tags(List.of("a", ""))),
                Map.entry(
                        "tags",
                        JOB.tags(IntStream.range(0, 17).mapToObj(i -> "t" + i).toList())),
                Map.entry("gate.name", JOB.gateKey("key")),
                Map.entry("gate.key", JOB.gate("g").gateKey("é".repeat(129))),
                Map.entry("failure_handler", JOB.failureHandler("sh")),
                Map.entry("run_timeout", JOB.timeout(Duration.ofDays(3661))),
                Map.entry("start_deadline", JOB.startDeadline(second.negated())),
                Map.entry("trigger_delay", JOB.triggerDelay(second.negated())),
                Map.entry("retry.fixed", JOB.retryDelay(Duration.ofDays(31))),
                Map.entry("retry.exponential.max", JOB.retryBackoff(second, Duration.ofMillis(999))),
                Map.entry("debounce.max_wait", JOB.taskId("t").debounce(second, Duration.ofMillis(999))),
                Map.entry("debounce", JOB.taskId("t").debounce(second).triggerDelay(second)),
                Map.entry("at_most_once", JOB.atMostOnce(true).retries(1)),
                Map.entry("job", JOB.steps(Collections.nCopies(12, large))))) {
            assertEquals(Set.of(invalid.getKey()), violations(() -> row(invalid.getValue())));
        }
    }

    private static Set<String> violations(Executable call) {
        return assertThrows(InvalidRequestException.class, call)
                .fieldViolations()
                .keySet();
    }
}
