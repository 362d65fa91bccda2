package io.github.raftsman;

/**
 * The signal that arrived first; see {@link JobContext#receiveAny(java.util.List, Class)}.
 *
 * @param <T> the type of the payload
 */
public final class ReceivedSignal<T> {
    private final String signal;
    private final T payload;

    /**
     * Creates an outcome, for example for a mock of {@link JobContext}.
     *
     * @param signal the signal's name
     * @param payload its decoded payload
     */
    public ReceivedSignal(String signal, T payload) {
        this.signal = signal;
        this.payload = payload;
    }

    /**
     * Returns which signal arrived.
     *
     * @return the signal's name
     */
    public String signal() {
        return signal;
    }

    /**
     * Returns the signal's payload.
     *
     * @return the payload, which is decoded like a result
     */
    public T payload() {
        return payload;
    }

    @Override
    public String toString() {
        return signal + ": " + payload;
    }
}
