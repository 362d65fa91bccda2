package io.github.raftsman.spring;

import static org.assertj.core.api.Assertions.assertThat;

import ch.qos.logback.classic.Logger;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobContext;
import io.github.raftsman.JobRunnerItem;
import io.github.raftsman.Result;
import io.github.raftsman.TaskTracker;
import io.sentry.Sentry;
import io.sentry.logback.SentryAppender;
import io.sentry.protocol.User;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.zip.GZIPInputStream;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.slf4j.LoggerFactory;

/** Runs the guide's recipe as a bean, with the real Sentry SDK and a mock of its server on loopback. */
@EnabledIfSystemProperty(named = "test.cluster", matches = ".+")
@Timeout(120)
class SentryRecipeTest {
    private static final Pattern RECIPE = Pattern.compile("(?ms)^```java\n(class SentryJobs .*?)^```");

    private final List<JsonNode> events = new CopyOnWriteArrayList<>();

    static class Jobs {
        @JobRunnerItem({"succeeds", "throws", "returns", "hangs"})
        public Result run(JobContext job) throws InterruptedException {
            if (job.param("user") != null) {
                User user = new User();
                user.setId(job.param("user"));
                Sentry.setUser(user);
            }
            switch (job.kind()) {
                case "throws" -> throw new IllegalStateException("no paper");
                case "hangs" -> waitForThePrinter();
                default -> {}
            }
            return job.kind().equals("returns") ? Result.failed("no address") : Result.success();
        }

        private static void waitForThePrinter() throws InterruptedException {
            new CountDownLatch(1).await();
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void eachFailureIsOneEventWithItsOwnUser(boolean alsoReadsTheLog, @TempDir Path directory) throws Exception {
        HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        server.createContext("/", this::receive);
        server.start();
        Sentry.init(options ->
                options.setDsn("http://key@127.0.0.1:" + server.getAddress().getPort() + "/1"));
        Logger log = (Logger) LoggerFactory.getLogger(TaskTracker.class);
        SentryAppender appender = new SentryAppender();
        if (alsoReadsTheLog) {
            appender.setContext(log.getLoggerContext());
            appender.start();
            log.addAppender(appender);
        }
        try (URLClassLoader recipe = compileRecipe(directory)) {
            runJobs(recipe.loadClass("SentryJobs"));
            Sentry.flush(60_000);
        } finally {
            log.detachAppender(appender);
            Sentry.close();
            server.stop(0);
        }
        assertThat(events)
                .extracting(event -> event.at("/tags/job.kind").asText()
                        + ':'
                        + event.at("/user/id").asText())
                .containsExactly("throws:", "throws:bob", "returns:", "hangs:eve", "hangs:");
        assertThat(events.get(3).get("exception").toString()).contains("TimeoutException", "waitForThePrinter");
    }

    private static void runJobs(Class<?> recipe) {
        String group = "sentry-" + UUID.randomUUID();
        Job hangs = Job.of("hangs").timeout(Duration.ofSeconds(1));
        UnreachableCluster.application()
                .withBean(Jobs.class)
                .withBean(recipe)
                .withPropertyValues(
                        "raftsman.addr=" + System.getProperty("test.cluster"),
                        "raftsman.tasktracker.node-group=" + group,
                        "raftsman.tasktracker.concurrency=1")
                .run(context -> {
                    for (Job job : List.of(
                            Job.of("succeeds").param("user", "ann"),
                            Job.of("throws"),
                            Job.of("throws").param("user", "bob"),
                            Job.of("returns"),
                            hangs.param("user", "eve"),
                            hangs)) {
                        context.getBean(JobClient.class)
                                .submit(job.nodeGroup(group))
                                .result();
                    }
                });
    }

    private URLClassLoader compileRecipe(Path directory) throws IOException {
        Matcher block = RECIPE.matcher(Files.readString(Path.of("../docs/workers.md")));
        assertThat(block.find()).isTrue();
        String source = "import io.github.raftsman.*;\nimport io.sentry.Sentry;\n" + block.group(1);
        Path file = Files.writeString(directory.resolve("SentryJobs.java"), source);
        String classPath = System.getProperty("surefire.test.class.path", System.getProperty("java.class.path"));
        assertThat(ToolProvider.getSystemJavaCompiler()
                        .run(null, null, null, "-proc:none", "-cp", classPath, file.toString()))
                .isZero();
        return new URLClassLoader(
                new URL[] {directory.toUri().toURL()}, getClass().getClassLoader());
    }

    /** An envelope has a header, and then a line with a type before each item. */
    private void receive(HttpExchange exchange) throws IOException {
        try (exchange) {
            byte[] envelope = new GZIPInputStream(exchange.getRequestBody()).readAllBytes();
            List<JsonNode> lines = new ObjectMapper()
                    .readerFor(JsonNode.class)
                    .<JsonNode>readValues(envelope)
                    .readAll();
            for (int i = 1; i < lines.size(); i += 2) {
                if (lines.get(i).path("type").asText().equals("event")) {
                    events.add(lines.get(i + 1));
                }
            }
            exchange.sendResponseHeaders(200, -1);
        }
    }
}
