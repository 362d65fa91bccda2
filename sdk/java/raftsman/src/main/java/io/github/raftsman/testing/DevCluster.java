package io.github.raftsman.testing;

import io.github.raftsman.Access;
import io.github.raftsman.JobClient;
import io.github.raftsman.TaskTracker;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A temporary single-node cluster on a free loopback port, for tests with any framework. It runs {@code raftsman dev},
 * and stops when it is closed or the JVM exits.
 */
public final class DevCluster implements AutoCloseable {
    private static final Pattern ADDRESS = Pattern.compile("JobTrackers\\s+\\S+\\s+(\\S+)\\R");
    /** Generous, because tests run on heavily loaded machines. */
    private static final long TIMEOUT_SECONDS = 60;

    private static final long POLL_INTERVAL_MS = 20;

    private final Process process;
    private final Path output;
    private final Thread shutdownHook = new Thread(this::stop, "raftsman-dev-cluster");
    private String address;

    private DevCluster(Process process, Path output) {
        this.process = process;
        this.output = output;
    }

    /**
     * Starts the program that {@code RAFTSMAN_BINARY} names, or else {@code raftsman} from the PATH.
     *
     * @return a cluster that accepts requests, which the caller must close
     * @throws UncheckedIOException if the program is missing or does not start
     */
    public static DevCluster start() {
        String binary = System.getenv("RAFTSMAN_BINARY");
        return start(binary == null || binary.isEmpty() ? "raftsman" : binary);
    }

    /**
     * Starts the given program.
     *
     * @param binary the path of the {@code raftsman} program
     * @return a cluster that accepts requests, which the caller must close
     * @throws UncheckedIOException if the program is missing or does not start
     */
    public static DevCluster start(String binary) {
        try {
            DevCluster cluster = launch(binary);
            try {
                Runtime.getRuntime().addShutdownHook(cluster.shutdownHook);
                cluster.address = cluster.awaitAddress();
                return cluster;
            } catch (IOException e) {
                cluster.close();
                throw e;
            }
        } catch (IOException e) {
            throw new UncheckedIOException(
                    "cannot start `" + binary + " dev`: " + e.getMessage()
                            + "; set RAFTSMAN_BINARY to the raftsman program, or put it on the PATH",
                    e);
        }
    }

    private static DevCluster launch(String binary) throws IOException {
        Path output = Files.createTempFile("raftsman-dev", ".log");
        ProcessBuilder builder = new ProcessBuilder(binary, "dev", "--port", "0");
        // The developer's settings for another cluster must not configure this one.
        builder.environment().keySet().removeIf(name -> name.startsWith("RAFTSMAN_"));
        try {
            return new DevCluster(
                    builder.redirectErrorStream(true)
                            .redirectOutput(output.toFile())
                            .start(),
                    output);
        } catch (IOException e) {
            Files.delete(output);
            throw e;
        }
    }

    private String awaitAddress() throws IOException {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_SECONDS);
        while (true) {
            boolean isAlive = process.isAlive();
            String printed = new String(Files.readAllBytes(output), StandardCharsets.UTF_8);
            Matcher matcher = ADDRESS.matcher(printed);
            if (matcher.find()) {
                return matcher.group(1);
            }
            if (!isAlive || System.nanoTime() - deadline > 0) {
                throw new IOException((isAlive ? "it is not ready after " + TIMEOUT_SECONDS + " s" : "it exited")
                        + ", and printed \"" + printed.trim() + '"');
            }
            try {
                Thread.sleep(POLL_INTERVAL_MS);
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
                throw new IOException("the wait was interrupted", e);
            }
        }
    }

    /**
     * Returns the cluster's address, for example for the property {@code raftsman.addr}.
     *
     * @return the host and port
     */
    public String address() {
        return address;
    }

    /**
     * Returns a builder for a client of this cluster.
     *
     * @return a builder with the address set
     */
    public JobClient.Builder client() {
        return JobClient.builder().access(access());
    }

    /**
     * Returns a builder for a TaskTracker of this cluster.
     *
     * @param nodeGroup the node group whose jobs it executes
     * @return a builder with the address set
     */
    public TaskTracker.Builder taskTracker(String nodeGroup) {
        return TaskTracker.builder(nodeGroup).access(access());
    }

    private Access access() {
        return Access.fromEnvironment().addresses(address).tls(Access.TlsMode.OFF);
    }

    /** Stops the cluster, which deletes its data. */
    @Override
    public void close() {
        stop();
        try {
            Runtime.getRuntime().removeShutdownHook(shutdownHook);
        } catch (IllegalStateException e) {
            // The JVM is already shutting down.
            return;
        }
    }

    private void stop() {
        process.destroy();
        try {
            if (!process.waitFor(TIMEOUT_SECONDS, TimeUnit.SECONDS)) {
                process.destroyForcibly();
            }
            Files.deleteIfExists(output);
        } catch (InterruptedException e) {
            process.destroyForcibly();
            Thread.currentThread().interrupt();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
