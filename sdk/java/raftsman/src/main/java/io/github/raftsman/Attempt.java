package io.github.raftsman;

import java.io.IOException;
import java.net.Socket;
import java.util.function.BooleanSupplier;

/** One attempt at a request to one JobTracker. Another thread can abandon it, which ends any blocking call of it. */
final class Attempt {
    final Address address;
    Timeouts timeouts = Timeouts.withoutDeadline();
    /** Called at intervals while a slow response makes progress, or null. It must not block. */
    Runnable onSlowDownload;
    /** Whether a pooled connection broke before another one was tried. The request may have arrived on it. */
    boolean hasLostResponse;

    private final BooleanSupplier canBeRepeated;
    /** The TCP socket rather than the TLS socket, because closing a TLS socket can wait for a blocked writer. */
    private Socket socket;

    private boolean isAbandoned;

    Attempt(Address address, BooleanSupplier canBeRepeated) {
        this.address = address;
        this.canBeRepeated = canBeRepeated;
    }

    /** Names the socket that the attempt is about to block on. Closes it if the attempt was abandoned. */
    synchronized void use(Socket next) throws IOException {
        socket = next;
        if (isAbandoned) {
            next.close();
        }
    }

    synchronized Socket socket() {
        return socket;
    }

    /** Gives up the socket, so that another attempt can use it. Returns false if it was closed by abandoning. */
    synchronized boolean releaseSocket() {
        socket = null;
        return !isAbandoned;
    }

    synchronized boolean isAbandoned() {
        return isAbandoned;
    }

    /** Does nothing to the last attempt of a request, which may still succeed. */
    synchronized void abandon() {
        if (!canBeRepeated.getAsBoolean()) {
            return;
        }
        isAbandoned = true;
        try {
            if (socket != null) {
                socket.close();
            }
        } catch (IOException e) {
            // The socket is unusable whether or not closing succeeded.
            return;
        }
    }
}
