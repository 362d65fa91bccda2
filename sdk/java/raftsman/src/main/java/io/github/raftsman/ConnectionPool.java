package io.github.raftsman;

import java.io.Closeable;
import java.io.IOException;
import java.io.InputStream;
import java.net.SocketTimeoutException;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.BooleanSupplier;

/**
 * The configured JobTrackers and a pool of connections to the one that is currently in use. Any JobTracker can serve
 * any request, but the leader is preferred.
 */
final class ConnectionPool implements Closeable {
    /** Names the leader in a follower's responses. */
    static final String LEADER_HEADER = "x-raftsman-leader";

    private static final int IDLE_MAX = 32;
    /** A leader that gave no response is not preferred for this long, because only its peers may be able to reach it. */
    private static final Duration UNREACHABLE_FOR = Duration.ofMinutes(5);

    /** Equal for the pools that reach the same JobTrackers with the same credentials. */
    final List<Object> settings;

    private final List<Address> addresses;
    private final Dialer dialer;
    private final Set<HttpConnection> open =
            Collections.newSetFromMap(new ConcurrentHashMap<HttpConnection, Boolean>());
    /** Idle connections to the current JobTracker. */
    private final Deque<HttpConnection> idle = new ArrayDeque<>();

    private final Set<Attempt> attempts = ConcurrentHashMap.newKeySet();
    private final Map<Address, Long> unreachableUntil = new ConcurrentHashMap<>();
    private final ElectionWatch elections = new ElectionWatch(this);

    private int current;
    private volatile boolean isClosed;

    ConnectionPool(Access access) {
        Access resolved = access.withDefaultsFrom(Access.Environment.OF_PROCESS);
        this.settings = resolved.settings();
        this.addresses = Address.list(resolved.addresses);
        this.dialer = new Dialer(resolved, addresses);
        // Start at a random address to spread clients across the JobTrackers.
        this.current = ThreadLocalRandom.current().nextInt(addresses.size());
    }

    int count() {
        return addresses.size();
    }

    boolean canReloadToken() {
        return dialer.hasTokenFile();
    }

    boolean isClosed() {
        return isClosed;
    }

    /** Returns the JobTracker that is currently in use. */
    private synchronized Address current() {
        return addresses.get(current);
    }

    /** Returns the address at an index, wrapping around at the end of the list. */
    Address at(int index) {
        return addresses.get(index % addresses.size());
    }

    /** Returns the other addresses, starting with the next one. */
    List<Address> addressesAfter(Address address) {
        List<Address> others = new ArrayList<>(addresses);
        Collections.rotate(others, -addresses.indexOf(address));
        return others.subList(1, others.size());
    }

    /** Switches to the next JobTracker, unless another thread has already switched away from the failed one. */
    synchronized void failOver(Address failed) {
        if (addresses.get(current) == failed) {
            switchTo(at(current + 1));
        }
    }

    /** Switches to the JobTracker that a pool with the same settings has found. */
    void follow(ConnectionPool other) {
        Address address = at(other.addresses.indexOf(other.current()));
        synchronized (this) {
            switchTo(address);
        }
    }

    synchronized void dropIdle() {
        dropIdle(current());
    }

    /** Moves the waiting attempts to the leader. There may have been no election, but the leader is a safe choice. */
    synchronized void onFirstLeader(String advertised) {
        Address leader = findLeader(advertised);
        if (leader != null) {
            switchTo(leader);
            attempts.stream().filter(attempt -> attempt.address != leader).forEach(Attempt::abandon);
        }
    }

    /** Moves the waiting attempts to the new leader, or else to the JobTracker that reported it. */
    synchronized void onElection(String advertised, Address witness) {
        Address leader = findLeader(advertised);
        switchTo(leader != null ? leader : witness);
        // Even the new leader may still be waiting for a request that it forwarded to the old one.
        attempts.forEach(Attempt::abandon);
    }

    /** Saves the forwarding of later requests. */
    private synchronized void preferLeader(String advertised) {
        Address leader = findLeader(advertised);
        if (leader != null) {
            switchTo(leader);
        }
    }

    /** Returns the configured address that equals an advertised one, or null if requests should not go there. */
    private Address findLeader(String advertised) {
        for (Address address : addresses) {
            if (address.toString().equals(advertised)) {
                Long until = unreachableUntil.get(address);
                return address == current() || until == null || MonotonicClock.hasPassed(until) ? address : null;
            }
        }
        return null;
    }

    private void switchTo(Address address) {
        if (address != current()) {
            current = addresses.indexOf(address);
            dropIdle(address);
        }
    }

    private synchronized void dropIdle(Address address) {
        if (address == current()) {
            idle.forEach(this::drop);
            idle.clear();
        }
    }

    /**
     * Starts an attempt at the current JobTracker. The caller must pass it to {@link #send}.
     *
     * @param canBeRepeated whether the caller would make another attempt if this one were abandoned now
     */
    synchronized Attempt begin(BooleanSupplier canBeRepeated) {
        Attempt attempt = new Attempt(current(), canBeRepeated);
        attempts.add(attempt);
        return attempt;
    }

    /** Makes one attempt at a request. If a pooled connection is stale, another connection is tried immediately. */
    HttpConnection.Response send(
            Attempt attempt, String method, String path, String headers, String body, Duration readTimeout)
            throws IOException {
        Future<?> timer = count() > 1 ? elections.startTimer(attempt.address) : null;
        try {
            HttpConnection.Response response = sendOnAnyConnection(attempt, method, path, headers, body, readTimeout);
            String leader = response.headers.get(LEADER_HEADER);
            if (leader != null && !attempt.isAbandoned()) {
                preferLeader(leader);
            }
            return response;
        } catch (IOException e) {
            if (e instanceof SocketTimeoutException) {
                attempt.timeouts.recordTimeout();
                // If the server has vanished, they are all dead.
                dropIdle(attempt.address);
            }
            if (!attempt.isAbandoned()) {
                unreachableUntil.put(attempt.address, MonotonicClock.deadlineAfter(UNREACHABLE_FOR));
            }
            throw e;
        } finally {
            attempts.remove(attempt);
            if (timer != null) {
                timer.cancel(false);
            }
        }
    }

    private HttpConnection.Response sendOnAnyConnection(
            Attempt attempt, String method, String path, String headers, String body, Duration readTimeout)
            throws IOException {
        HttpConnection connection = takeIdle(attempt.address);
        while (connection != null) {
            try {
                connection.assignTo(attempt);
                HttpConnection.Response response = send(connection, method, path, headers, body, readTimeout);
                boolean isDenied = response.status == 401 || response.status == 403;
                if (!isDenied || hasCurrentToken(connection)) {
                    release(attempt, connection);
                    return response;
                }
            } catch (SocketTimeoutException e) {
                throw e;
            } catch (IOException e) {
                if (isClosed || attempt.isAbandoned()) {
                    throw e;
                }
                attempt.hasLostResponse = true;
            }
            drop(connection);
            connection = takeIdle(attempt.address);
        }
        connection = connect(attempt);
        HttpConnection.Response response = send(connection, method, path, headers, body, readTimeout);
        release(attempt, connection);
        return response;
    }

    /** The token may have been rotated since the connection was opened. */
    private boolean hasCurrentToken(HttpConnection connection) {
        try {
            return Objects.equals(connection.token, dialer.token());
        } catch (IOException unreadable) {
            return false;
        }
    }

    private HttpConnection.Response send(
            HttpConnection connection, String method, String path, String headers, String body, Duration readTimeout)
            throws IOException {
        boolean hasResponse = false;
        try {
            HttpConnection.Response response = connection.send(method, path, headers, body, readTimeout);
            hasResponse = true;
            return response;
        } finally {
            if (!hasResponse) {
                drop(connection);
            }
        }
    }

    /** Opens a streaming response on a dedicated connection. Closing the stream closes the connection. */
    InputStream stream(Attempt attempt, String path, Duration readTimeout, Map<String, String> headers)
            throws IOException {
        HttpConnection connection = connect(attempt);
        try {
            InputStream in = connection.stream(path, readTimeout, headers);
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

    private HttpConnection connect(Attempt attempt) throws IOException {
        HttpConnection connection;
        try {
            connection = new HttpConnection(dialer.connect(attempt), attempt.socket(), attempt.address, dialer.token());
            connection.assignTo(attempt);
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

    private synchronized void release(Attempt attempt, HttpConnection connection) {
        boolean isOpen = attempt.releaseSocket() && connection.isOpen();
        if (isOpen && !isClosed && current() == attempt.address && idle.size() < IDLE_MAX) {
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
        elections.close();
        for (HttpConnection connection : open) {
            drop(connection);
        }
    }
}
