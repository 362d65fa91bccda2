package io.github.raftsman.lts;

import java.io.File;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.util.ArrayList;
import java.util.List;

/** Runs the published LTS locally with MySQL and Redis, from the installation that compare.sh made. */
final class OriginalLts implements AutoCloseable {
    static final String HOME = System.getProperty("lts.itself", "");

    private final Path directory;
    private final List<Process> processes = new ArrayList<>();
    private final int redis = Ports.reserve();

    OriginalLts(Path directory) throws IOException {
        this.directory = directory;
    }

    OriginalLts start() throws IOException, InterruptedException {
        // MySQL ignores Ctrl-C, so it must be killed explicitly.
        Runtime.getRuntime().addShutdownHook(new Thread(this::close));
        try {
            startAll();
            return this;
        } catch (IOException | InterruptedException e) {
            close();
            throw e;
        }
    }

    private void startAll() throws IOException, InterruptedException {
        String data = directory.resolve("mysql").toString();
        run("mysql-init", tool("mysqld"), "--no-defaults", "--initialize-insecure", "--datadir=" + data).waitFor();
        int mysql = Ports.reserve();
        processes.add(run("mysql", tool("mysqld"), "--no-defaults", "--user=root", "--datadir=" + data, "--port=" + mysql, "--bind-address=127.0.0.1",
                "--socket=" + directory.resolve("mysql.sock"), "--mysqlx=OFF", "--default-authentication-plugin=mysql_native_password",
                "--sql-mode=", "--skip-log-bin"));
        processes.add(run("redis", tool("redis-server"), "--port", "" + redis, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no"));
        await("mysql", "ready for connections");
        await("redis", "Ready to accept connections");
        Path classes = Files.createDirectories(directory.resolve("jobtracker"));
        run("javac", tool("javac"), "-nowarn", "-cp", jars(), "-d", classes.toString(), "src/test/lts/LtsJobTracker.java").waitFor();
        processes.add(run("jobtracker", java(), "-cp", jars() + File.pathSeparator + classes, "LtsJobTracker", "" + redis, "" + mysql, "" + Ports.reserve(), directory.toString()));
        await("jobtracker", "STARTED");
    }

    static String java() {
        return tool("java");
    }

    static String jars() {
        return Paths.get(HOME, "jars", "*").toString();
    }

    private static String tool(String name) {
        return Paths.get(HOME, "bin", name).toString();
    }

    String registryAddress() {
        return "redis://127.0.0.1:" + redis;
    }

    private Process run(String log, String... command) throws IOException {
        return new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(log(log).toFile()).start();
    }

    private Path log(String name) {
        return directory.resolve(name + ".log");
    }

    private void await(String name, String line) throws IOException, InterruptedException {
        Process process = processes.get(processes.size() - 1);
        while (!new String(Files.readAllBytes(log(name)), StandardCharsets.UTF_8).contains(line)) {
            if (!process.isAlive()) {
                throw new IOException(name + " exited; see " + log(name));
            }
            Thread.sleep(50);
        }
    }

    @Override
    public void close() {
        for (Process process : processes) {
            process.destroyForcibly();
        }
    }
}
