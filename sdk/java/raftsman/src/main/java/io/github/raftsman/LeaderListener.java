package io.github.raftsman;

/**
 * Receives notifications when the cluster becomes available or unavailable.
 *
 * <p>The notifications are informational. Requests reach the leader without them.
 */
public interface LeaderListener {
    /**
     * Called when the cluster has a leader: once at the start, after each leader change, and on recovery after
     * {@link #unavailable}.
     *
     * @param leader the node id of the leading JobTracker
     */
    void available(String leader);

    /** Called when the cluster has no leader or no JobTracker is reachable. */
    void unavailable();
}
