package io.github.raftsman.lts;

import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.tools.JavaCompiler;
import javax.tools.ToolProvider;

/**
 * A program from {@code src/test/programs}. It is compiled like an application and runs in its own process, whose
 * output lines are collected.
 */
final class Program implements AutoCloseable {
    private static final Path SOURCES = Paths.get("src/test/programs");

    private final Process process;
    private final PrintStream in;
    private final List<String> output = new ArrayList<>();

    /** Starts the program on the current JVM with Raftsman's class path. */
    Program(String main, Path classes, Path log, String... arguments) throws IOException {
        this(Paths.get(System.getProperty("java.home"), "bin", "java").toString(), raftsmanClassPath(), main, classes, log, arguments);
    }

    Program(String java, String classPath, String main, Path classes, Path log, String... arguments) throws IOException {
        List<String> command = new ArrayList<>(Arrays.asList(java, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classes + File.pathSeparator + classPath, main));
        command.addAll(Arrays.asList(arguments));
        process = new ProcessBuilder(command).redirectError(log.toFile()).start();
        in = new PrintStream(process.getOutputStream(), true, "UTF-8");
        Thread reader = new Thread(this::read, "program");
        reader.setDaemon(true);
        reader.start();
    }

    /** Returns the class path that replaces LTS with Raftsman. */
    static String raftsmanClassPath() {
        return System.getProperty("surefire.test.class.path", System.getProperty("java.class.path"));
    }

    /** Returns the class path of the original LTS, with Spring. */
    static String ltsClassPath() {
        String spring = Arrays.stream(raftsmanClassPath().split(File.pathSeparator)).filter(entry -> entry.contains("spring")).collect(Collectors.joining(File.pathSeparator));
        return System.getProperty("lts.published") + File.pathSeparator + spring;
    }

    /** Compiles all programs for Java 8. */
    static void compile(String classPath, Path classes) throws IOException {
        JavaCompiler compiler = ToolProvider.getSystemJavaCompiler();
        List<String> arguments = new ArrayList<>(Arrays.asList(
                "--release", "8", "-nowarn", "-encoding", "UTF-8", "-proc:none", "-cp", classPath, "-d", Files.createDirectories(classes).toString()));
        try (Stream<Path> files = Files.walk(SOURCES)) {
            files.map(Path::toString).filter(name -> name.endsWith(".java")).forEach(arguments::add);
        }
        if (compiler.run(null, null, null, arguments.toArray(new String[0])) != 0) {
            throw new IOException("the programs do not compile against " + classPath);
        }
    }

    private void read() {
        try (BufferedReader out = new BufferedReader(new InputStreamReader(process.getInputStream(), StandardCharsets.UTF_8))) {
            for (String line = out.readLine(); line != null; line = out.readLine()) {
                synchronized (output) {
                    output.add(line);
                    output.notifyAll();
                }
            }
        } catch (IOException e) {
            // The process was killed.
        }
    }

    void send(String line) {
        in.println(line);
    }

    /** Returns the output lines so far that start with the prefix. */
    List<String> output(String prefix) {
        synchronized (output) {
            return output.stream().filter(line -> line.startsWith(prefix)).collect(Collectors.toList());
        }
    }

    /** Waits until the program's output satisfies a condition. */
    void await(String description, long seconds, Predicate<Program> condition) throws InterruptedException {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(seconds);
        synchronized (output) {
            while (!condition.test(this)) {
                long remainingMs = TimeUnit.NANOSECONDS.toMillis(deadline - System.nanoTime());
                if (remainingMs <= 0 || !process.isAlive()) {
                    throw new AssertionError("the program never printed " + description + (process.isAlive() ? "" : " and has exited") + ":\n" + String.join("\n", output));
                }
                output.wait(remainingMs);
            }
        }
    }

    /** Closes the program's stdin and returns its exit status. */
    int end() throws InterruptedException {
        in.close();
        return process.waitFor();
    }

    @Override
    public void close() {
        process.destroyForcibly();
    }
}
