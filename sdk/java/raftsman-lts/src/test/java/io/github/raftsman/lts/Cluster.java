package io.github.raftsman.lts;

import io.github.raftsman.JobClient;
import java.io.File;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** A local cluster of three JobTracker processes. */
final class Cluster implements AutoCloseable {
    private static final int NODES = 3;
    private static final String BINARY = System.getProperty("raftsman.binary", "raftsman");

    private final Path directory;
    private final List<Integer> clientPorts = new ArrayList<>();
    private final List<Integer> peerPorts = new ArrayList<>();
    private final List<Process> nodes = new ArrayList<>();

    Cluster(Path directory) throws IOException {
        this.directory = directory;
        for (int i = 0; i < NODES; i++) {
            clientPorts.add(Ports.reserve());
            peerPorts.add(Ports.reserve());
        }
    }

    /** Whether tests can start JobTrackers. A binary that was named explicitly is never skipped, so that a wrong path fails. */
    static boolean isAvailable() {
        return !BINARY.equals("raftsman")
                || java.util.Arrays.stream(System.getenv().getOrDefault("PATH", "").split(File.pathSeparator))
                        .anyMatch(directory -> new File(directory, BINARY).canExecute());
    }

    /** Starts all nodes and initializes the cluster. */
    Cluster start() throws IOException {
        try (JobClient client = client()) {
            for (int i = 0; i < NODES; i++) {
                nodes.add(start(i));
            }
            client.call("POST", "/v1/cluster/init", "{}");
            return this;
        } catch (IOException | RuntimeException e) {
            close();
            throw e;
        }
    }

    private Process start(int node) throws IOException {
        String name = "n" + (node + 1);
        String join = peerPorts.stream().map(port -> "127.0.0.1:" + port).collect(Collectors.joining(","));
        return run(name, "jobtracker", "--node-name", name, "--data-dir", directory.resolve(name).toString(), "--join", join,
                "--listen-client", "127.0.0.1:" + clientPorts.get(node), "--listen-peer", "127.0.0.1:" + peerPorts.get(node),
                "--set", "limits.disk_free_min_percent=0");
    }

    private Process run(String log, String... arguments) throws IOException {
        List<String> command = new ArrayList<>();
        command.add(BINARY);
        command.addAll(java.util.Arrays.asList(arguments));
        File output = directory.resolve(log + ".log").toFile();
        return new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(ProcessBuilder.Redirect.appendTo(output)).start();
    }

    String addresses() {
        return clientPorts.stream().map(port -> "127.0.0.1:" + port).collect(Collectors.joining(","));
    }

    JobClient client() {
        return JobClient.builder().addresses(addresses()).requestTimeout(Duration.ofSeconds(60)).build();
    }

    /** Sends a signal such as {@code STOP} to every node. */
    void signalAll(String signal) throws IOException, InterruptedException {
        for (Process node : nodes) {
            // The tests compile for Java 8, which has no Process.pid.
            String pid = node.toString().replaceAll(".*pid=(\\d+).*", "$1");
            if (new ProcessBuilder("sh", "-c", "kill -" + signal + " \"$0\"", pid).start().waitFor() != 0) {
                throw new IOException("cannot send " + signal + " to " + node);
            }
        }
    }

    /** Kills the leader without a graceful shutdown. */
    void killLeader() throws InterruptedException {
        try (JobClient client = client()) {
            Map<String, Object> cluster = JsonFields.read(client.call("GET", "/v1/cluster", null));
            for (Map<String, Object> node : JsonFields.objects(cluster, "nodes")) {
                if ("LEADER".equals(JsonFields.text(node, "role"))) {
                    int index = Integer.parseInt(JsonFields.text(node, "name").substring(1)) - 1;
                    nodes.get(index).destroyForcibly().waitFor();
                    return;
                }
            }
            throw new IllegalStateException("the cluster has no leader: " + cluster);
        }
    }

    @Override
    public void close() {
        for (Process node : nodes) {
            node.destroyForcibly();
        }
    }
}
