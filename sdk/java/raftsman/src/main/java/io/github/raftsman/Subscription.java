package io.github.raftsman;

/** A feedback or leadership subscription that lasts until it is closed. */
public interface Subscription extends AutoCloseable {
    /** Waits for running handlers, acknowledges their feedback and unsubscribes. Further calls have no effect. */
    @Override
    void close();
}
