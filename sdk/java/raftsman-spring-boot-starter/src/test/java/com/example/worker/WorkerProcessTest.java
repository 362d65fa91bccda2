package com.example.worker;

import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import java.io.File;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import org.junit.jupiter.api.io.TempDir;

/** Runs a worker in its own JVM, where nothing else keeps the process alive. */
@EnabledIfSystemProperty(named = "test.cluster", matches = ".+")
class WorkerProcessTest {
    private static final String BOOT_3 =
            System.getProperty("surefire.test.class.path", System.getProperty("java.class.path"));

    @TempDir
    Path directory;

    @Test
    void outlivesMainAndAContextRestartOnBoot3() throws Exception {
        assertThat(run(BOOT_3, 0, "--raftsman.tasktracker.node-group=boot3"))
                .containsSubsequence(" (v3.", "RESULT pong UP", "RESULT pong UP");
    }

    @Test
    void outlivesMainAndAContextRestartOnBoot4() throws Exception {
        String jars = System.getProperty("test.boot4");
        assumeTrue(jars != null, "pass -Dtest.boot4=DIRECTORY");
        String ours = Arrays.stream(BOOT_3.split(File.pathSeparator))
                .filter(entry ->
                        !entry.endsWith(".jar") || new File(entry).getName().startsWith("raftsman"))
                .collect(Collectors.joining(File.pathSeparator));
        String classPath = ours + File.pathSeparator + jars + File.separator + "*";
        assertThat(run(classPath, 0, "--raftsman.tasktracker.node-group=boot4"))
                .containsSubsequence(" (v4.", "RESULT pong UP", "RESULT pong UP");
    }

    @Test
    void exitsWithAnErrorWhenItsTaskTrackerFails() throws Exception {
        assertThat(run(BOOT_3, 1, "--raftsman.tasktracker.node-group=" + "x".repeat(5_000), "--idle=true"))
                .contains("the cluster rejected it");
    }

    private String run(String classPath, int status, String... arguments) throws Exception {
        String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
        List<String> command = new ArrayList<>(
                List.of(java, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classPath, Worker.class.getName()));
        command.add("--raftsman.addr=" + System.getProperty("test.cluster"));
        command.add("--spring.jmx.enabled=true");
        command.addAll(List.of(arguments));
        Path log = directory.resolve("log");
        Process worker = new ProcessBuilder(command)
                .redirectErrorStream(true)
                .redirectOutput(log.toFile())
                .start();
        try {
            boolean hasExited = worker.waitFor(3, TimeUnit.MINUTES);
            String output = Files.readString(log);
            assertThat(hasExited).as(output).isTrue();
            assertThat(worker.exitValue()).as(output).isEqualTo(status);
            return output;
        } finally {
            worker.destroyForcibly();
        }
    }
}
