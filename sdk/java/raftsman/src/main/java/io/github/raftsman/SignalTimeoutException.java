package io.github.raftsman;

/** No signal arrived before the timeout. Unless the runner catches this exception, the run fails without a retry. */
public final class SignalTimeoutException extends PermanentFailureException {
    private static final long serialVersionUID = 1L;

    SignalTimeoutException(String message) {
        super(message);
    }
}
