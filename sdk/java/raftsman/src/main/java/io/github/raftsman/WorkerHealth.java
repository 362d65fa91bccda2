package io.github.raftsman;

/** The liveness and readiness of a {@link TaskTracker} at one moment. */
public final class WorkerHealth {
    private final boolean isLive;
    private final String reason;

    WorkerHealth(boolean isLive, String reason) {
        this.isLive = isLive;
        this.reason = reason;
    }

    /**
     * Returns whether the TaskTracker can continue without a restart. An unreachable cluster does not affect this.
     *
     * @return false once the TaskTracker has stopped with an error, or one of its threads has died
     */
    public boolean isLive() {
        return isLive;
    }

    /**
     * Returns whether the TaskTracker takes jobs and delivers their results.
     *
     * @return false before it connects, while it drains or is disconnected, while the leader is older than this SDK,
     *     and while a result is undeliverable
     */
    public boolean isReady() {
        return reason.isEmpty();
    }

    /**
     * Returns why the TaskTracker is not live or not ready.
     *
     * @return a human-readable reason, or an empty string if it is ready
     */
    public String reason() {
        return reason;
    }

    @Override
    public String toString() {
        return isReady() ? "ready" : reason;
    }
}
