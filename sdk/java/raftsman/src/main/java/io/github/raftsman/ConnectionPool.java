package io.github.raftsman;

import java.io.Closeable;
import java.io.IOException;
import java.io.InputStream;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Collections;
import java.util.Deque;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ThreadLocalRandom;

/**
 * The configured JobTrackers and a pool of connections to the one that is currently in use. Any JobTracker can serve
 * any request.
 */
final class ConnectionPool implements Closeable {
    private static final int IDLE_MAX = 32;

    private final List<Address> addresses;
    private final Dialer dialer;
    private final Set<HttpConnection> open =
            Collections.newSetFromMap(new ConcurrentHashMap<HttpConnection, Boolean>());
    /** Idle connections to the current JobTracker. */
    private final Deque<HttpConnection> idle = new ArrayDeque<>();

    private int current;
    private volatile boolean isClosed;

    ConnectionPool(Access access) {
        Access resolved = access.withDefaultsFrom(Access.Environment.OF_PROCESS);
        this.addresses = Address.list(resolved.addresses);
        this.dialer = new Dialer(resolved, addresses);
        // Start at a random address to spread clients across the JobTrackers.
        this.current = ThreadLocalRandom.current().nextInt(addresses.size());
    }

    int count() {
        return addresses.size();
    }

    boolean isClosed() {
        return isClosed;
    }

    /** Returns the JobTracker that is currently in use. */
    synchronized Address current() {
        return addresses.get(current);
    }

    /** Returns the address at an index, wrapping around at the end of the list. */
    Address at(int index) {
        return addresses.get(index % addresses.size());
    }

    /** Switches to the next JobTracker, unless another thread has already switched away from the failed one. */
    synchronized void failOver(Address failed) {
        if (addresses.get(current) == failed) {
            current = (current + 1) % addresses.size();
            for (HttpConnection connection : idle) {
                open.remove(connection);
                connection.close();
            }
            idle.clear();
        }
    }

    /** Makes one attempt at a request. If a pooled connection is stale, another connection is tried immediately. */
    HttpConnection.Response send(
            Address address, String method, String path, String key, String body, Duration readTimeout)
            throws IOException {
        HttpConnection connection = takeIdle(address);
        while (connection != null) {
            try {
                HttpConnection.Response response = send(connection, method, path, key, body, readTimeout);
                // On 401, try another connection, because the token may have been rotated since this one was opened.
                if (response.status != 401) {
                    release(address, connection);
                    return response;
                }
            } catch (java.net.SocketTimeoutException e) {
                throw e;
            } catch (IOException e) {
                if (isClosed) {
                    throw e;
                }
            }
            drop(connection);
            connection = takeIdle(address);
        }
        connection = connect(address);
        HttpConnection.Response response = send(connection, method, path, key, body, readTimeout);
        release(address, connection);
        return response;
    }

    private HttpConnection.Response send(
            HttpConnection connection, String method, String path, String key, String body, Duration readTimeout)
            throws IOException {
        boolean hasResponse = false;
        try {
            HttpConnection.Response response = connection.send(method, path, key, body, readTimeout);
            hasResponse = true;
            return response;
        } finally {
            if (!hasResponse) {
                drop(connection);
            }
        }
    }

    /** Opens a streaming response on a dedicated connection. Closing the stream closes the connection. */
    InputStream stream(Address address, String path, Duration readTimeout) throws IOException {
        HttpConnection connection = connect(address);
        try {
            InputStream in = connection.stream(path, readTimeout);
            return new java.io.FilterInputStream(in) {
                @Override
                public void close() {
                    drop(connection);
                }
            };
        } catch (IOException e) {
            drop(connection);
            throw e;
        }
    }

    /** Connecting failed, so the request was certainly not sent. */
    static final class NotConnectedException extends IOException {
        private static final long serialVersionUID = 1L;

        NotConnectedException(IOException cause) {
            super(cause.getMessage() == null ? cause.toString() : cause.getMessage(), cause);
        }
    }

    private HttpConnection connect(Address address) throws IOException {
        HttpConnection connection;
        try {
            connection = new HttpConnection(dialer.connect(address), address, dialer.token());
        } catch (IOException e) {
            throw new NotConnectedException(e);
        }
        open.add(connection);
        if (isClosed) {
            drop(connection);
            throw new IOException("the client is closed");
        }
        return connection;
    }

    private synchronized HttpConnection takeIdle(Address address) {
        return addresses.get(current) == address ? idle.pollLast() : null;
    }

    private synchronized void release(Address address, HttpConnection connection) {
        if (connection.isOpen() && !isClosed && addresses.get(current) == address && idle.size() < IDLE_MAX) {
            idle.addLast(connection);
        } else {
            drop(connection);
        }
    }

    private void drop(HttpConnection connection) {
        open.remove(connection);
        connection.close();
    }

    @Override
    public String toString() {
        return addresses.toString();
    }

    /** Closes all connections, which aborts requests in flight. */
    @Override
    public void close() {
        isClosed = true;
        for (HttpConnection connection : open) {
            drop(connection);
        }
    }
}
