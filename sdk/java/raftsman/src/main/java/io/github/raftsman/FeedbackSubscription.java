package io.github.raftsman;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/**
 * Receives the feedback of one node group. It long-polls continuously, passes each item to the handler once, and
 * acknowledges the item in the next poll.
 *
 * <p>The cluster redelivers unacknowledged items, so no feedback is lost if this process dies.
 */
final class FeedbackSubscription implements Subscription {
    private static final Log LOG = Log.of(JobClient.class);
    private static final Duration READ_TIMEOUT = Duration.ofSeconds(3);
    private static final Duration ACKNOWLEDGE_DELAY_MAX = Duration.ofMillis(500);
    private static final Duration LEAVE_TIMEOUT = Duration.ofSeconds(3);
    private static final Duration HANDLERS_TIMEOUT = Duration.ofSeconds(25);
    private static final int RECENTLY_HANDLED_MAX = 16_384;
    private static final int ERROR_BYTES_MAX = 1_024;

    private final ApiClient api;
    private final PollRetries retries;
    private final FeedbackHandler handler;
    private final Map<String, Object> sessionFields = new LinkedHashMap<>();
    private final ExecutorService threads;
    private final Consumer<Subscription> onStop;
    private final CountDownLatch stopped = new CountDownLatch(1);

    /** Runs whose handler is in progress. */
    private final Set<String> handling = new LinkedHashSet<>();
    /** Runs whose handler succeeded and that have not been acknowledged yet. */
    private final Set<String> succeeded = new LinkedHashSet<>();
    /** Handler failures that have not been reported yet, by run id. */
    private final Map<String, Map<String, Object>> failed = new LinkedHashMap<>();
    /** Recently handled runs. If one is redelivered, it is acknowledged without calling the handler. */
    private final Map<String, Boolean> recentlyHandled = new LinkedHashMap<String, Boolean>() {
        private static final long serialVersionUID = 1L;

        @Override
        protected boolean removeEldestEntry(Map.Entry<String, Boolean> eldest) {
            return size() > RECENTLY_HANDLED_MAX;
        }
    };

    private volatile boolean isLeaving;

    FeedbackSubscription(
            JobClient client,
            Access access,
            String group,
            int window,
            FeedbackHandler handler,
            Consumer<Subscription> onStop) {
        // Use separate connections, so that a long poll does not delay the client's other requests.
        this.api = new ApiClient(access, LEAVE_TIMEOUT);
        this.retries = new PollRetries(api, LOG);
        this.handler = handler;
        this.onStop = onStop;
        sessionFields.put("node_group", group);
        sessionFields.put("identity", client.identity());
        sessionFields.put("start_number", Ids.randomStartNumber());
        sessionFields.put("window", window);
        this.threads = new ThreadPoolExecutor(
                0,
                Integer.MAX_VALUE,
                30,
                TimeUnit.SECONDS,
                new SynchronousQueue<>(),
                Threads.numbered("raftsman-feedback-" + group));
        Threads.start("raftsman-feedback-" + group, this::run);
    }

    private void run() {
        try {
            boolean hasLeft = false;
            while (!hasLeft) {
                hasLeft = poll();
                // Wait briefly, so that the next poll can acknowledge finished items and make room for more.
                awaitHandlers(
                        ACKNOWLEDGE_DELAY_MAX, () -> handling.isEmpty() || !succeeded.isEmpty() || !failed.isEmpty());
            }
        } catch (InterruptedException | RuntimeException e) {
            if (!api.pool().isClosed()) {
                LOG.error("feedback subscription of node group " + sessionFields.get("node_group") + " stopped", e);
            }
        } finally {
            threads.shutdown();
            api.close();
            stopped.countDown();
            onStop.accept(this);
        }
    }

    private synchronized void awaitHandlers(Duration timeout, BooleanSupplier isDone) throws InterruptedException {
        long deadline = MonotonicClock.deadlineAfter(timeout);
        while (!isDone.getAsBoolean() && !MonotonicClock.hasPassed(deadline)) {
            wait(MonotonicClock.remaining(deadline).toMillis() + 1);
        }
    }

    /**
     * Sends acknowledgements and dispatches new feedback. Returns true after the final poll, which leaves the group.
     */
    private boolean poll() {
        Map<String, Object> body = new LinkedHashMap<>(sessionFields);
        List<String> sentSuccesses;
        List<String> sentFailures;
        boolean isFinalPoll;
        synchronized (this) {
            sentSuccesses = new ArrayList<>(succeeded);
            sentFailures = new ArrayList<>(failed.keySet());
            isFinalPoll = isLeaving && handling.isEmpty();
            body.put("handling", new ArrayList<>(handling));
            body.put("heard", sentSuccesses);
            body.put("failed", new ArrayList<>(failed.values()));
            body.put("leave", isFinalPoll);
        }
        String json = Json.write(body);
        Map<String, Object> response = retries.send(new ApiClient.Request(
                "POST",
                "/v1/poll-feedback",
                null,
                () -> json,
                READ_TIMEOUT,
                MonotonicClock.deadlineAfter(Duration.ofDays(36_500))));
        synchronized (this) {
            succeeded.removeAll(sentSuccesses);
            failed.keySet().removeAll(sentFailures);
        }
        if (!isFinalPoll) {
            dispatch(Json.objects(response, "feedback"));
        }
        return isFinalPoll;
    }

    private void dispatch(Collection<Map<String, Object>> items) {
        for (Map<String, Object> item : items) {
            Feedback feedback = new Feedback(item);
            boolean isNew;
            synchronized (this) {
                boolean wasHandled = recentlyHandled.containsKey(feedback.runId());
                isNew = !isLeaving
                        && !wasHandled
                        && !failed.containsKey(feedback.runId())
                        && handling.add(feedback.runId());
                if (wasHandled) {
                    succeeded.add(feedback.runId());
                }
            }
            if (isNew) {
                startHandler(feedback);
            }
        }
    }

    private void startHandler(Feedback feedback) {
        try {
            threads.execute(() -> handle(feedback));
        } catch (RejectedExecutionException | OutOfMemoryError e) {
            LOG.error("cannot start a thread for the feedback of " + feedback + "; it will be redelivered", e);
            synchronized (this) {
                handling.remove(feedback.runId());
            }
        }
    }

    private void handle(Feedback feedback) {
        Throwable failure = null;
        try {
            handler.handle(feedback);
        } catch (Throwable e) {
            failure = e;
            LOG.warn("handler failed for the feedback of " + feedback + "; it will be redelivered later", e);
        }
        synchronized (this) {
            notifyAll();
            handling.remove(feedback.runId());
            if (failure == null) {
                succeeded.add(feedback.runId());
                recentlyHandled.put(feedback.runId(), true);
            } else {
                Map<String, Object> report = new LinkedHashMap<>();
                report.put("run_id", feedback.runId());
                report.put("attempt", feedback.attempt());
                report.put("error", Excerpt.of(failure.toString(), ERROR_BYTES_MAX));
                failed.put(feedback.runId(), report);
            }
        }
    }

    @Override
    public void close() {
        isLeaving = true;
        try {
            awaitHandlers(HANDLERS_TIMEOUT, () -> handling.isEmpty());
            if (!stopped.await(LEAVE_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS)) {
                LOG.warn(
                        "subscription closed with unacknowledged feedback; it will be redelivered to another client",
                        null);
                api.close();
                stopped.await();
            }
        } catch (InterruptedException e) {
            api.close();
            Thread.currentThread().interrupt();
        }
    }
}
