package io.github.raftsman;

import io.github.raftsman.internal.OrderedIds;
import java.io.Closeable;
import java.io.IOException;
import java.net.SocketTimeoutException;
import java.time.Duration;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.function.Supplier;

/**
 * Sends HTTP API requests with retries and failover.
 *
 * <p>After a connection failure, status 429, 503 or 504, or a proxy's temporary error, the request is retried on the
 * next JobTracker. After an election, it is retried on the new leader. Every attempt carries the same Idempotency-Key,
 * so the cluster applies the request only once.
 */
final class ApiClient implements Closeable {
    /** How long an attempt may make no progress before another JobTracker is tried. A long poll adds its wait time. */
    private static final Duration READ_TIMEOUT = Duration.ofSeconds(3);

    /** Null in a recording client. */
    private final ConnectionPool pool;

    private final Duration requestTimeout;
    private final PlanWarnings warnings = new PlanWarnings();
    private final OldServers oldServers = new OldServers();

    ApiClient(Access access, Duration requestTimeout) {
        this(new ConnectionPool(access), requestTimeout);
    }

    private ApiClient(ConnectionPool pool, Duration requestTimeout) {
        this.pool = pool;
        this.requestTimeout = requestTimeout;
    }

    /** Returns a client whose every request fails at once. */
    static ApiClient forRecording() {
        return new ApiClient((ConnectionPool) null, Duration.ZERO);
    }

    ConnectionPool pool() {
        return pool;
    }

    Map<String, Object> get(String path) {
        return get(path, Duration.ZERO, requestTimeout);
    }

    /** Sends a GET request. {@code wait} is the long-poll time for which the JobTracker may delay its response. */
    Map<String, Object> get(String path, Duration wait, Duration requestTimeout) {
        return sendForJson(new Request(
                "GET", path, null, () -> null, READ_TIMEOUT.plus(wait), MonotonicClock.deadlineAfter(requestTimeout)));
    }

    Map<String, Object> post(String path, Map<String, ?> body) {
        return sendForJson(mutatingRequest("POST", path, Json.write(body)));
    }

    Map<String, Object> delete(String path) {
        return sendForJson(mutatingRequest("DELETE", path, null));
    }

    /** Performs an operation on a job or run and returns its outcome. Status 404 becomes {@code NOT_FOUND}. */
    Outcome operation(String method, String path, Map<String, Object> body) {
        return operation(method, path, body, Outcome.NOT_FOUND, Outcome.UNKNOWN);
    }

    <E extends Enum<E>> E operation(String method, String path, Map<String, Object> body, E notFound, E unknown) {
        try {
            Map<String, Object> response =
                    sendForJson(mutatingRequest(method, path, body == null ? null : Json.write(body)));
            return Json.enumValue(unknown.getDeclaringClass(), response, "outcome", unknown);
        } catch (NotFoundException e) {
            if (ErrorMapper.isMissingReference(e.reason())) {
                // The job exists, so NOT_FOUND would mislead.
                throw e;
            }
            return notFound;
        }
    }

    /** Sends an arbitrary request and returns the unparsed response body. */
    String raw(String method, String path, String json) {
        return method.equals("GET") ? rawUnkeyed(method, path, json) : send(mutatingRequest(method, path, json));
    }

    /** Sends a request that needs no idempotency key and returns the unparsed response body. */
    String rawUnkeyed(String method, String path, String json) {
        return send(new Request(method, path, null, () -> json, READ_TIMEOUT, deadline()));
    }

    /** Returns the deadline of a request that starts now. */
    long deadline() {
        return MonotonicClock.deadlineAfter(requestTimeout);
    }

    /** Sends a POST request with an idempotency key that the caller chose. */
    Map<String, Object> post(String path, Map<String, ?> body, String key) {
        return sendForJson(postRequest(path, key, Json.write(body), MonotonicClock.deadlineAfter(requestTimeout)));
    }

    static Request postRequest(String path, String key, String json, long deadline) {
        return new Request("POST", path, key, () -> json, READ_TIMEOUT, deadline);
    }

    private Request mutatingRequest(String method, String path, String json) {
        return new Request(
                method,
                path,
                OrderedIds.next(),
                () -> json,
                READ_TIMEOUT,
                MonotonicClock.deadlineAfter(requestTimeout));
    }

    /** A request with its timeouts. */
    static final class Request {
        final String method;
        String path;
        /** The idempotency key. Null for requests that are read-only or idempotent by themselves. */
        String key;
        /** Evaluated again for each attempt. */
        Supplier<String> body;

        final Duration readTimeout;
        /** The time at which the request fails. If it has passed already, one attempt is made. */
        final long deadline;
        /** The time at which the latest attempt was sent. */
        long sentAt;
        /** Whether an attempt may have been applied. */
        boolean maybeDone;
        /** Whether a failed attempt is repeated. An attempt that is abandoned after an election always is. */
        boolean isRetried = true;
        /** Whether the request combines the submits of several callers. */
        boolean isShared;
        /** Decides which failures are retried. */
        Predicate<RaftsmanException> retryRule = failure -> failure instanceof UnavailableException;
        /** May wait, and may change the path, the key and the body. */
        Runnable beforeAttempt = () -> {};

        Consumer<RaftsmanException> afterFailure = failure -> {};
        /** The header of the execution that submits the jobs, or null. */
        String submitter;
        /** See {@link Attempt#onSlowDownload}. */
        Runnable onSlowDownload;

        private Predicate<Map<String, Object>> isComplete = any -> true;
        /** Whether the caller needs a JSON object. A raw request can also return other text, such as metrics. */
        private boolean needsJson;

        private Map<String, Object> parsedResponse;

        Request(String method, String path, String key, Supplier<String> body, Duration readTimeout, long deadline) {
            this.method = method;
            this.path = path;
            this.key = key;
            this.body = body;
            this.readTimeout = readTimeout;
            this.deadline = deadline;
        }

        /** Requires the response to a batch to have one entry for each item. */
        Request expecting(String list, int size) {
            isComplete = response -> Json.objects(response, list).size() == size;
            return this;
        }

        /** A rate limit rejects a large batch with the shared header, and one with an unknown outcome may not split. */
        private boolean maySplit() {
            return isShared && !maybeDone;
        }

        private String headers() {
            return (key == null ? "" : "idempotency-key: " + key + "\r\n")
                    + (submitter == null ? "" : "x-raftsman-submitter: " + submitter + "\r\n")
                    + (maySplit() ? "x-raftsman-shared: 1\r\n" : "")
                    + (path.equals("/v1/poll") || path.equals(SharedPolls.PATH) ? Ids.ProcessHeader.LINE : "");
        }

        /** Returns whether the body of a success response is what the cluster returns for this request. */
        private boolean accept(String response) {
            String field = ResponseFields.required(method, path);
            if (field == null && !needsJson) {
                return !path.startsWith("/v1/") || !response.trim().startsWith("<");
            }
            try {
                parsedResponse = Json.read(response);
                return (field == null || parsedResponse.get(field) != null)
                        && !parsedResponse.containsKey("error")
                        && isComplete.test(parsedResponse);
            } catch (IllegalArgumentException notJson) {
                return false;
            }
        }
    }

    Map<String, Object> sendForJson(Request request) {
        request.needsJson = true;
        send(request);
        return request.parsedResponse;
    }

    /**
     * Sends a request, retrying transient failures until its deadline, and returns the response body.
     *
     * @throws RaftsmanException if the cluster rejects the request; an {@link UnavailableException} if the deadline
     *     passes
     */
    String send(Request request) {
        if (pool == null) {
            throw RecordingTransport.unsupported(request.method + ' ' + request.path);
        }
        Backoff backoff = new Backoff(pool.count());
        Thread caller = Thread.currentThread();
        ErrorMapper.ErrorResponse lastError = null;
        Timeouts timeouts = new Timeouts(request.deadline);
        while (true) {
            request.beforeAttempt.run();
            String body = request.body.get();
            Attempt attempt = pool.begin(() -> !MonotonicClock.hasPassed(request.deadline) && !caller.isInterrupted());
            attempt.timeouts = timeouts;
            attempt.onSlowDownload = request.onSlowDownload;
            Address address = attempt.address;
            RaftsmanException failure;
            Duration retryAfter = null;
            boolean hasSharedHeader = request.maySplit();
            try {
                request.sentAt = MonotonicClock.now();
                HttpConnection.Response response =
                        pool.send(attempt, request.method, request.path, request.headers(), body, request.readTimeout);
                if (response.status < 300 && request.accept(response.body)) {
                    if (request.key != null && request.parsedResponse != null) {
                        warnings.log(request.parsedResponse);
                    }
                    return response.body;
                }
                ErrorMapper.ErrorResponse error = new ErrorMapper.ErrorResponse(response);
                boolean isUncertain = !error.isNotApplied || attempt.hasLostResponse;
                request.maybeDone |= request.key != null && isUncertain && (error.isTransient() || error.status >= 500);
                // After a rejection, the jobs of a shared request would be sent again under other keys.
                request.maybeDone |= request.isShared && attempt.hasLostResponse;
                failure = oldServers.reclassify(request.path, ErrorMapper.of(error, request.maybeDone));
                if (hasSharedHeader && request.maybeDone && "REQUEST_TOO_LARGE".equals(failure.reason())) {
                    // The pool has repeated the request with its first headers.
                    continue;
                }
                lastError = error;
                retryAfter = error.retryAfter;
            } catch (IOException e) {
                boolean wasSent = !(e instanceof ConnectionPool.NotConnectedException) || attempt.hasLostResponse;
                request.maybeDone |= request.key != null && wasSent;
                if (attempt.isAbandoned()) {
                    continue;
                }
                // An earlier response, such as NO_LEADER, explains the failure better than a final timeout does.
                boolean isFinalTimeout =
                        (e instanceof SocketTimeoutException || e.getCause() instanceof SocketTimeoutException)
                                && MonotonicClock.remaining(request.deadline).toMillis() < Backoff.ATTEMPT_MIN_MS;
                failure = isFinalTimeout && lastError != null
                        ? ErrorMapper.of(lastError, request.maybeDone)
                        : unreachable(address, e, request.maybeDone);
            }
            request.afterFailure.accept(failure);
            if (!pool.isClosed() && !request.retryRule.test(failure)) {
                throw failure;
            }
            pool.failOver(address);
            if (pool.isClosed()) {
                throw new UnavailableException(
                        "CLOSED",
                        "the client was closed before the response arrived",
                        false,
                        request.maybeDone,
                        failure);
            }
            if (!request.isRetried || !backoff.await(retryAfter, request.deadline)) {
                throw failure;
            }
        }
    }

    private static RaftsmanException unreachable(Address address, IOException e, boolean maybeDone) {
        String detail = e.getMessage() == null ? e.getClass().getSimpleName() : e.getMessage();
        String hint = "; check the addresses (RAFTSMAN_ADDR) and that the JobTrackers are running (NO_JOBTRACKER)";
        return new UnavailableException(
                "NO_JOBTRACKER", "no response from " + address + ": " + detail + hint, true, maybeDone, e);
    }

    @Override
    public void close() {
        if (pool != null) {
            pool.close();
        }
    }
}
