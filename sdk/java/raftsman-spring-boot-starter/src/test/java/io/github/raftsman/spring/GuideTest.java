package io.github.raftsman.spring;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.beans.BeanUtils;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.test.util.ReflectionTestUtils;

/** Compiles the Java blocks of the README and the guide pages. It is in this module because some of them use Spring. */
class GuideTest {
    private static final Pattern BLOCK = Pattern.compile("(?ms)^```java\n(.*?)^```");
    private static final Pattern DECLARES_TYPE = Pattern.compile("(?m)^(final )?(class|record|interface) ");
    private static final String IMPORTS = """
            import io.github.raftsman.*;
            import io.github.raftsman.jackson.*;
            import io.github.raftsman.logback.*;
            import io.github.raftsman.micrometer.*;
            import io.github.raftsman.opentelemetry.*;
            import io.github.raftsman.spring.*;
            import io.github.raftsman.testing.*;
            import io.sentry.Sentry;
            import java.nio.file.*;
            import java.sql.Connection;
            import java.sql.PreparedStatement;
            import java.time.*;
            import java.util.*;
            import org.springframework.beans.factory.annotation.*;
            import org.springframework.context.annotation.*;
            import org.springframework.jdbc.core.*;
            import org.springframework.scheduling.annotation.*;
            import org.springframework.stereotype.*;
            import org.springframework.transaction.annotation.*;
            import static org.junit.jupiter.api.Assertions.*;
            """;
    /** The variables that a block of statements may use without declaring them. */
    private static final String VARIABLES = """
            JobClient client;
            Connection connection;
            com.fasterxml.jackson.databind.ObjectMapper mapper;
            io.micrometer.core.instrument.MeterRegistry registry;
            io.opentelemetry.api.OpenTelemetry openTelemetry;
            """;

    @TempDir
    Path directory;

    @Test
    void everyJavaBlockCompilesAndTheOutboxExampleRuns() throws Exception {
        List<Path> pages = new ArrayList<>(List.of(Path.of("../README.md")));
        try (Stream<Path> docs = Files.list(Path.of("../docs"))) {
            docs.forEach(pages::add);
        }
        List<String> sources = new ArrayList<>();
        for (Path page : pages) {
            Matcher blocks = BLOCK.matcher(Files.readString(page));
            while (blocks.find()) {
                // A block with its own imports is a whole program, which check.sh runs.
                if (!blocks.group(1).startsWith("import ")) {
                    sources.add(write(
                            page.getFileName().toString().replaceAll("\\W", "_") + sources.size(), blocks.group(1)));
                }
            }
        }
        assertThat(sources).isNotEmpty();
        String classPath = System.getProperty("surefire.test.class.path", System.getProperty("java.class.path"));
        List<String> arguments = new ArrayList<>(List.of("-proc:none", "-encoding", "UTF-8", "-cp", classPath));
        arguments.addAll(sources);
        ByteArrayOutputStream errors = new ByteArrayOutputStream();
        int status = ToolProvider.getSystemJavaCompiler().run(null, errors, errors, arguments.toArray(String[]::new));
        assertThat(status).as(errors.toString(StandardCharsets.UTF_8)).isZero();
        // The page's other block is run by tests/examples/manual.py.
        runOutboxExample(sources.stream()
                .map(source -> Path.of(source).getFileName().toString().replace(".java", ""))
                .filter(name -> name.startsWith("outbox_md"))
                .toList()
                .getLast());
    }

    private void runOutboxExample(String className) throws Exception {
        try (URLClassLoader loader = new URLClassLoader(
                        new URL[] {directory.toUri().toURL()}, getClass().getClassLoader());
                Connection connection = DriverManager.getConnection("jdbc:h2:mem:")) {
            JdbcTemplate database = new JdbcTemplate(new SingleConnectionDataSource(connection, true));
            database.execute("create table raftsman_outbox (job text)");
            Object example = BeanUtils.instantiateClass(loader.loadClass(className));
            ReflectionTestUtils.setField(example, "connection", connection);
            ReflectionTestUtils.invokeMethod(example, "run");
            assertThat(database.queryForObject("select job from raftsman_outbox", String.class))
                    .contains("\"payload\":{", "\"customer\":\"acme\"");
        }
    }

    private String write(String name, String block) throws IOException {
        String code = DECLARES_TYPE.matcher(block).find()
                ? block
                : "class " + name + " {\n" + VARIABLES + "void run() throws Exception {\n" + block + "}}";
        return Files.writeString(directory.resolve(name + ".java"), IMPORTS + code)
                .toString();
    }
}
