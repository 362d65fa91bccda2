package io.github.raftsman;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.List;
import java.util.Objects;
import java.util.StringJoiner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/** Serves {@code /livez} and {@code /readyz} without authentication. A failing probe gets status 503 and the reason. */
public final class HealthServer implements AutoCloseable {
    private final HttpServer server;
    /** Each request has a thread, so that a stalled client does not fail the probes. */
    private final ExecutorService threads = Executors.newCachedThreadPool(Threads.numbered("raftsman-health"));

    private HealthServer(List<TaskTracker> trackers, InetSocketAddress address) throws IOException {
        server = HttpServer.create(address, 0);
        server.createContext("/", exchange -> respond(exchange, healthOf(trackers)));
        server.setExecutor(threads);
        // The server's own thread inherits the daemon status of the thread that starts it.
        CompletableFuture.runAsync(server::start, threads).join();
    }

    /**
     * Starts serving the probes. The server does not keep the JVM alive.
     *
     * @param tracker the TaskTracker, which need not be started yet
     * @param address where to listen, such as {@code 0.0.0.0:8081}; port 0 selects a free port
     * @return the server, which runs until it is closed
     * @throws SettingException if the address cannot be bound
     */
    public static HealthServer start(TaskTracker tracker, String address) {
        return start(Collections.singletonList(Objects.requireNonNull(tracker, "tracker")), address);
    }

    /**
     * Starts serving the probes of a process with several TaskTrackers. A probe passes if it passes for all of them.
     *
     * @param trackers at least one TaskTracker
     * @param address where to listen, such as {@code 0.0.0.0:8081}; port 0 selects a free port
     * @return the server, which runs until it is closed
     * @throws SettingException if there is no TaskTracker, or the address cannot be bound
     */
    public static HealthServer start(Collection<TaskTracker> trackers, String address) {
        if (trackers.isEmpty()) {
            throw new SettingException("the health probes have no TaskTracker; pass at least one");
        }
        int colon = address.lastIndexOf(':');
        if (colon < 1) {
            throw new SettingException("invalid health address \"" + address + "\"; use the form 0.0.0.0:8081");
        }
        try {
            int port = Integer.parseInt(address.substring(colon + 1));
            return new HealthServer(
                    new ArrayList<>(trackers), new InetSocketAddress(address.substring(0, colon), port));
        } catch (IOException | IllegalArgumentException e) {
            throw new SettingException(
                    "cannot serve health probes on " + address + ": " + e.getMessage() + "; use another address", e);
        }
    }

    /**
     * Returns the port on which the server listens.
     *
     * @return the bound port
     */
    public int port() {
        return server.getAddress().getPort();
    }

    private static WorkerHealth healthOf(List<TaskTracker> trackers) {
        boolean isLive = true;
        StringJoiner reasons = new StringJoiner("; ");
        for (TaskTracker tracker : trackers) {
            WorkerHealth health = tracker.health();
            isLive &= health.isLive();
            if (!health.isReady()) {
                reasons.add((trackers.size() > 1 ? "node group " + tracker.nodeGroup() + ": " : "") + health.reason());
            }
        }
        return new WorkerHealth(isLive, reasons.toString());
    }

    private static void respond(HttpExchange exchange, WorkerHealth health) throws IOException {
        String path = exchange.getRequestURI().getPath();
        boolean isProbe = path.equals("/livez") || path.equals("/readyz");
        boolean passes = path.equals("/livez") ? health.isLive() : health.isReady();
        String text = !isProbe ? "use /livez or /readyz" : passes ? "ok" : health.reason();
        byte[] body = (text + '\n').getBytes(StandardCharsets.UTF_8);
        boolean hasBody = !exchange.getRequestMethod().equals("HEAD");
        try {
            exchange.getResponseHeaders().set("content-type", "text/plain; charset=utf-8");
            exchange.sendResponseHeaders(!isProbe ? 404 : passes ? 200 : 503, hasBody ? body.length : -1);
            if (hasBody) {
                exchange.getResponseBody().write(body);
            }
        } finally {
            exchange.close();
        }
    }

    @Override
    public void close() {
        server.stop(0);
        threads.shutdown();
    }
}
