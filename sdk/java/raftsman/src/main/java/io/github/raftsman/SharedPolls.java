package io.github.raftsman;

import java.net.SocketTimeoutException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;

/**
 * Combines the polls of a process's idle TaskTrackers into one request. A poll that gets no response from it is sent
 * again alone, so each TaskTracker meets its own errors, and none depends on the one whose connections were used.
 */
final class SharedPolls {
    static final String PATH = "/v1/polls";

    /** The cluster responds to a process's polls at the same moment, so a TaskTracker that takes longer is busy. */
    private static final Duration JOIN_WAIT = Duration.ofMillis(10);
    /** The API's limit. */
    private static final int POLLS_MAX = 1_000;

    private static final Map<List<Object>, SharedPolls> BY_SETTINGS = new HashMap<>();

    private final List<Object> settings;
    private final AtomicInteger trackers = new AtomicInteger();
    /** The batch that polls can still join, or null. */
    private Batch open;

    private SharedPolls(List<Object> settings) {
        this.settings = settings;
    }

    /** Adds a TaskTracker to those with the same connection settings. It must call {@link #leave}. */
    static SharedPolls join(ConnectionPool pool) {
        synchronized (BY_SETTINGS) {
            SharedPolls shared = BY_SETTINGS.computeIfAbsent(pool.settings, SharedPolls::new);
            shared.trackers.incrementAndGet();
            return shared;
        }
    }

    void leave() {
        synchronized (BY_SETTINGS) {
            if (trackers.decrementAndGet() == 0) {
                BY_SETTINGS.remove(settings);
            }
        }
    }

    /** One TaskTracker's poll. */
    static final class Poll {
        private final ApiClient api;
        private final Map<String, Object> body;
        /** It stays empty if the poll must be sent alone. */
        Map<String, Object> response = Collections.emptyMap();

        long sentAt;

        Poll(ApiClient api, Map<String, Object> body) {
            this.api = api;
            this.body = body;
        }
    }

    private static final class Batch {
        final List<Poll> polls = new ArrayList<>();
        final CountDownLatch full = new CountDownLatch(1);
        final CountDownLatch done = new CountDownLatch(1);
    }

    /** Returns whether the poll has got its response. The thread of a batch's first poll sends the request. */
    boolean send(Poll poll) throws InterruptedException {
        Batch batch;
        boolean isFirst;
        synchronized (this) {
            isFirst = open == null;
            batch = isFirst ? new Batch() : open;
            batch.polls.add(poll);
            open = batch;
            if (batch.polls.size() >= Math.min(trackers.get(), POLLS_MAX)) {
                close(batch);
            }
        }
        if (isFirst) {
            try {
                batch.full.await(JOIN_WAIT.toNanos(), TimeUnit.NANOSECONDS);
                close(batch);
                if (batch.polls.size() > 1) {
                    exchange(poll.api, batch.polls);
                }
            } finally {
                close(batch);
                batch.done.countDown();
            }
        }
        batch.done.await();
        return poll.response.containsKey("session_id");
    }

    private synchronized void close(Batch batch) {
        if (open == batch) {
            open = null;
        }
        batch.full.countDown();
    }

    private static void exchange(ApiClient sender, List<Poll> polls) {
        List<Map<String, Object>> bodies = polls.stream().map(poll -> poll.body).collect(Collectors.toList());
        String json = Json.write(Collections.singletonMap("polls", bodies));
        ApiClient.Request request = Poller.request(PATH, () -> json).expecting("results", polls.size());
        request.isRetried = false;
        request.retryRule = PollRetries::isOutage;
        try {
            List<Map<String, Object>> results = Json.objects(sender.sendForJson(request), "results");
            for (int i = 0; i < polls.size(); i++) {
                polls.get(i).response = Json.object(results.get(i), "response");
                polls.get(i).sentAt = request.sentAt;
            }
        } catch (RaftsmanException | IllegalArgumentException e) {
            if (e.getCause() instanceof SocketTimeoutException) {
                polls.forEach(poll -> poll.api.pool().dropIdle());
            }
        }
        if (!sender.pool().isClosed()) {
            polls.forEach(poll -> poll.api.pool().follow(sender.pool()));
        }
    }
}
