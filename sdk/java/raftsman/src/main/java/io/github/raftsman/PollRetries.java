package io.github.raftsman;

import java.util.Map;

/**
 * Decides which failed polls a TaskTracker or feedback listener retries. A wrong address or token fails quickly at the
 * start. After the first successful poll, only the cluster's own rejection ends the loop.
 */
final class PollRetries {
    private final ApiClient api;
    private final ThrottledLog log;
    private volatile boolean hasConnected;
    private volatile String lastFailure = "";

    PollRetries(ApiClient api, Log log) {
        this.api = api;
        this.log = new ThrottledLog(log);
    }

    Map<String, Object> send(ApiClient.Request poll) {
        return send(poll, () -> {});
    }

    /** Calls {@code afterAttempt} whenever an attempt has succeeded or failed. */
    Map<String, Object> send(ApiClient.Request poll, Runnable afterAttempt) {
        poll.retryRule = failure -> {
            afterAttempt.run();
            return shouldRetry(poll, failure);
        };
        try {
            Map<String, Object> response = api.sendForJson(poll);
            hasConnected = true;
            lastFailure = "";
            return response;
        } finally {
            afterAttempt.run();
        }
    }

    boolean hasConnected() {
        return hasConnected;
    }

    /** Appends the error of the latest attempt, if it failed, to the description of a problem. */
    String explain(String problem) {
        String failure = lastFailure;
        return failure.isEmpty() ? problem : problem + ": " + failure;
    }

    /** Returns whether the cluster was unreachable or had a problem of its own. */
    static boolean isOutage(RaftsmanException failure) {
        return failure instanceof UnavailableException || failure.status() >= 500 || failure.status() == 408;
    }

    private boolean shouldRetry(ApiClient.Request poll, RaftsmanException failure) {
        lastFailure = failure.getMessage();
        boolean canReload = failure instanceof AccessException && api.pool().canReloadToken();
        boolean isRetried = isOutage(failure) || (hasConnected && (failure.isForeign() || canReload));
        if (isRetried) {
            log.warn(poll.path + " failed and is retried: " + failure.getMessage());
        }
        return isRetried;
    }
}
