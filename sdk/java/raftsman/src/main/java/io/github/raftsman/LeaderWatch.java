package io.github.raftsman;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;

/** Follows a JobTracker's leadership event stream, with failover, and notifies a {@link LeaderListener} of changes. */
final class LeaderWatch implements Subscription {
    private static final Log LOG = Log.of(LeaderWatch.class);
    /** A stream that is idle for this long is reopened, because the JobTracker may be down. */
    private static final Duration READ_TIMEOUT = Duration.ofSeconds(30);

    private final ThrottledLog failureLog = new ThrottledLog(LOG);
    private final ConnectionPool pool;
    private final LeaderListener listener;
    private volatile boolean isClosed;
    private volatile InputStream stream;
    /** The leader that was last reported: null before the first report, and empty if there is no leader. */
    private String leader;
    /** Whether the current stream has delivered an event. */
    private boolean hasReceivedEvent;

    LeaderWatch(ConnectionPool pool, LeaderListener listener, String thread) {
        this.pool = pool;
        this.listener = listener;
        Threads.start(thread, this::run);
    }

    private void run() {
        Backoff backoff = new Backoff(pool.count());
        int failures = 0;
        while (!isClosed && !pool.isClosed()) {
            Address address = pool.at(failures);
            hasReceivedEvent = false;
            try (InputStream in =
                    pool.stream(new Attempt(address, () -> false), "/v1/leadership", READ_TIMEOUT, new HashMap<>())) {
                stream = in;
                follow(in);
            } catch (IOException | RaftsmanException e) {
                if (!isClosed && !pool.isClosed()) {
                    failureLog.warn("leadership stream from " + address + " ended: " + e.getMessage());
                }
            }
            failures = hasReceivedEvent ? failures : failures + 1;
            if (!isClosed && !hasReceivedEvent && failures % pool.count() == 0) {
                notifyListener("");
            }
            if (!backoff.await(null, MonotonicClock.deadlineAfter(Duration.ofDays(1)))) {
                return;
            }
        }
    }

    private void follow(InputStream in) throws IOException {
        BufferedReader lines = new BufferedReader(new InputStreamReader(in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null && !isClosed; line = lines.readLine()) {
            if (line.startsWith("data:")) {
                hasReceivedEvent = true;
                Map<String, Object> available = Json.object(read(line.substring(5)), "available");
                notifyListener(Json.text(Json.object(available, "leader"), "node_id", ""));
            }
        }
    }

    private static Map<String, Object> read(String data) throws IOException {
        try {
            return Json.read(data);
        } catch (IllegalArgumentException e) {
            throw new IOException("a leadership event is not valid JSON", e);
        }
    }

    private void notifyListener(String newLeader) {
        if (newLeader.equals(leader) || isClosed) {
            return;
        }
        leader = newLeader;
        try {
            if (newLeader.isEmpty()) {
                listener.unavailable();
            } else {
                listener.available(newLeader);
            }
        } catch (RuntimeException e) {
            LOG.warn("a LeaderListener threw an exception", e);
        }
    }

    @Override
    public void close() {
        isClosed = true;
        InputStream open = stream;
        if (open != null) {
            try {
                open.close();
            } catch (IOException e) {
                LOG.warn("cannot close the leadership stream", e);
            }
        }
    }
}
