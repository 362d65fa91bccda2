package io.github.raftsman;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;

/**
 * Resolves host names, and uses a host's last good addresses while its lookup fails or is slow.
 *
 * <p>Every connection starts a lookup or joins the one in flight, so a new answer takes effect as soon as the JVM's own cache
 * lets it through. All clients share the answers, which never expire.
 */
final class Resolver {
    /** A lookup that takes longer is slow, and its callers use the last answer. */
    private static final long FRESH_ANSWER_WAIT_NANOS = TimeUnit.MILLISECONDS.toNanos(100);
    /** {@link #lookUpAhead} repeats a lookup after this time. */
    private static final long REFRESH_AFTER_NANOS = TimeUnit.SECONDS.toNanos(30);

    private static final Pattern IP_ADDRESS = Pattern.compile("[0-9.]+|.*:.*");
    private static final Map<String, InetAddress[]> ANSWERS = new ConcurrentHashMap<>();
    private static final Map<String, Lookup> LATEST_LOOKUPS = new ConcurrentHashMap<>();

    private Resolver() {}

    /** Returns the addresses of a host. It blocks for long, or fails, only if the host has never had an answer. */
    static InetAddress[] resolve(String host) throws UnknownHostException {
        if (IP_ADDRESS.matcher(host).matches()) {
            return InetAddress.getAllByName(host);
        }
        if (ANSWERS.containsKey(host)) {
            startOrJoin(host).awaitUnlessSlow();
        } else {
            lookUp(host);
        }
        return ANSWERS.get(host);
    }

    /** Looks a host up in the background, so that a failover to it does not depend on DNS. */
    static void lookUpAhead(String host) {
        Lookup latest = LATEST_LOOKUPS.get(host);
        if (!IP_ADDRESS.matcher(host).matches() && (latest == null || latest.ageNanos() > REFRESH_AFTER_NANOS)) {
            startOrJoin(host);
        }
    }

    private static Lookup startOrJoin(String host) {
        return LATEST_LOOKUPS.compute(
                host, (name, latest) -> latest != null && latest.ended.getCount() > 0 ? latest : start(name));
    }

    private static Lookup start(String host) {
        Lookup lookup = new Lookup();
        Runnable work = () -> {
            try {
                lookUp(host);
            } catch (UnknownHostException ignored) {
                // The last answer stays in use.
            } finally {
                lookup.ended.countDown();
            }
        };
        Thread thread = new Thread(work, "raftsman-dns");
        thread.setDaemon(true);
        thread.start();
        return lookup;
    }

    private static void lookUp(String host) throws UnknownHostException {
        ANSWERS.put(host, InetAddress.getAllByName(host));
    }

    private static final class Lookup {
        final CountDownLatch ended = new CountDownLatch(1);
        private final long startedAt = System.nanoTime();

        long ageNanos() {
            return System.nanoTime() - startedAt;
        }

        /** An interrupt only ends the wait, because it does not fail the other steps of a connect either. */
        void awaitUnlessSlow() {
            try {
                ended.await(FRESH_ANSWER_WAIT_NANOS - ageNanos(), TimeUnit.NANOSECONDS);
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
        }
    }
}
