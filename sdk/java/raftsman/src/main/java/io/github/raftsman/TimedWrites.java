package io.github.raftsman;

import java.io.IOException;
import java.io.OutputStream;
import java.net.Socket;
import java.net.SocketTimeoutException;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;

/** Gives large writes a timeout. A socket's own timeout covers only reads, so a peer that stops reading would block them. */
final class TimedWrites {
    /** A request of this size fits into the socket buffers, so it needs no timer. */
    private static final int CHUNK_BYTES = 64 << 10;

    private static final long CHUNK_TIMEOUT_MS = 5_000;
    private static final ScheduledThreadPoolExecutor TIMER =
            new ScheduledThreadPoolExecutor(1, Threads.numbered("raftsman-write-timer"));

    static {
        TIMER.setRemoveOnCancelPolicy(true);
        TIMER.setKeepAliveTime(CHUNK_TIMEOUT_MS, TimeUnit.MILLISECONDS);
        TIMER.allowCoreThreadTimeOut(true);
    }

    private TimedWrites() {}

    /** Writes the bytes, and closes the TCP socket if that stalls. */
    static void write(OutputStream out, Socket tcpSocket, byte[] bytes, Timeouts timeouts) throws IOException {
        if (bytes.length <= CHUNK_BYTES) {
            out.write(bytes);
            return;
        }
        AtomicBoolean hasExpired = new AtomicBoolean();
        for (int offset = 0; offset < bytes.length; offset += CHUNK_BYTES) {
            Future<?> timer = TIMER.schedule(
                    () -> {
                        hasExpired.set(true);
                        tcpSocket.close();
                        return null;
                    },
                    timeouts.limit(CHUNK_TIMEOUT_MS + timeouts.uploadMs(bytes.length)),
                    TimeUnit.MILLISECONDS);
            try {
                out.write(bytes, offset, Math.min(CHUNK_BYTES, bytes.length - offset));
            } catch (IOException e) {
                throw hasExpired.get() ? new SocketTimeoutException("the server stopped reading the request") : e;
            } finally {
                timer.cancel(false);
            }
        }
    }
}
