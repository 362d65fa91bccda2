package io.github.raftsman;

import java.io.BufferedReader;
import java.io.Closeable;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/**
 * Learns of elections while requests are waiting, because a frozen leader neither responds nor closes its connections.
 *
 * <p>A slow attempt starts a subscription to the leadership events of another JobTracker, the witness. The
 * subscription stays open while attempts are slow, so an idle TaskTracker costs the cluster one idle connection. Each
 * term is reported to the pool once, so a witness with an outdated view cannot keep disturbing requests.
 */
final class ElectionWatch implements Closeable {
    /** Far below the election timeout, and far above the duration of a request in a local network. */
    private static final long SLOW_MS = 100;
    /** The time after which a witness that has not responded is replaced. It may be the frozen JobTracker. */
    private static final Duration SUBSCRIBE_TIMEOUT = Duration.ofSeconds(1);
    /** A JobTracker sends a keepalive every 15 seconds. */
    private static final Duration READ_TIMEOUT = Duration.ofSeconds(35);
    /** The subscription ends when no attempt has been slow for this long. */
    private static final Duration IDLE_TIMEOUT = Duration.ofMinutes(1);
    /** Limits the load if no JobTracker accepts the subscription, for example behind a proxy. */
    private static final Duration RETRY_DELAY = Duration.ofSeconds(5);

    private final ConnectionPool pool;
    private final ScheduledThreadPoolExecutor timer = new ScheduledThreadPoolExecutor(
            1, Threads.numbered("raftsman-timer"), new ThreadPoolExecutor.DiscardPolicy());
    /** The subscription that is open or being opened, or null. */
    private Attempt subscription;

    private long term;
    private long retryAt = MonotonicClock.now();
    private volatile long idleAt;

    ElectionWatch(ConnectionPool pool) {
        this.pool = pool;
        timer.setRemoveOnCancelPolicy(true);
        timer.setKeepAliveTime(IDLE_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS);
        timer.allowCoreThreadTimeOut(true);
    }

    /** Subscribes if an attempt at the address turns out to be slow. Cancel the result when the attempt ends. */
    Future<?> startTimer(Address address) {
        return timer.schedule(() -> onSlowAttempt(address), SLOW_MS, TimeUnit.MILLISECONDS);
    }

    private synchronized void onSlowAttempt(Address slow) {
        idleAt = MonotonicClock.deadlineAfter(IDLE_TIMEOUT);
        if (subscription == null ? MonotonicClock.hasPassed(retryAt) : subscription.address == slow) {
            List<Address> witnesses = pool.addressesAfter(slow);
            Attempt first = replaceSubscription(witnesses.get(0));
            Threads.start("raftsman-election", () -> watch(first, witnesses));
        }
    }

    private Attempt replaceSubscription(Address witness) {
        if (subscription != null) {
            subscription.abandon();
        }
        subscription = witness == null ? null : new Attempt(witness, () -> true);
        return subscription;
    }

    /** Tries each witness once. */
    private void watch(Attempt first, List<Address> witnesses) {
        Attempt attempt = first;
        for (int next = 1; attempt != null; next++) {
            boolean isLast = next == witnesses.size();
            follow(attempt, isLast);
            synchronized (this) {
                if (attempt != subscription) {
                    return;
                }
                boolean isIdle = MonotonicClock.hasPassed(idleAt);
                attempt = replaceSubscription(isLast || isIdle ? null : witnesses.get(next));
                retryAt = MonotonicClock.deadlineAfter(isIdle ? Duration.ZERO : RETRY_DELAY);
            }
        }
    }

    private void follow(Attempt attempt, boolean isLastWitness) {
        Map<String, String> headers = new HashMap<>();
        try (BufferedReader lines = new BufferedReader(new InputStreamReader(
                pool.stream(attempt, "/v1/leadership", SUBSCRIBE_TIMEOUT, headers), StandardCharsets.UTF_8))) {
            attempt.socket().setSoTimeout((int) READ_TIMEOUT.toMillis());
            for (String line = lines.readLine();
                    line != null && !MonotonicClock.hasPassed(idleAt);
                    line = lines.readLine()) {
                if (!line.startsWith("data:")) {
                    continue;
                }
                boolean hasLeader = onEvent(attempt.address, Json.object(Json.read(line.substring(5)), "available"));
                // Only a follower names the leader in a header. The leader could not report its own replacement.
                if (hasLeader && !headers.containsKey(ConnectionPool.LEADER_HEADER) && !isLastWitness) {
                    return;
                }
            }
        } catch (IOException | RaftsmanException | IllegalArgumentException e) {
            // Requests still fail over after their own timeouts, and they report any lasting problem.
            return;
        }
    }

    /** Returns whether the event names a leader. */
    private synchronized boolean onEvent(Address witness, Map<String, Object> available) {
        long previous = term;
        term = Math.max(term, Json.number(available, "term", 0));
        if (term > previous) {
            String leader = Json.text(Json.object(available, "leader"), "client_address", "");
            if (previous == 0) {
                pool.onFirstLeader(leader);
            } else {
                pool.onElection(leader, witness);
            }
        }
        return !available.isEmpty();
    }

    @Override
    public synchronized void close() {
        timer.shutdownNow();
        replaceSubscription(null);
    }
}
