package io.github.raftsman;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import java.util.function.Predicate;

/** A scriptable JobTracker for tests. By default it assigns no jobs and accepts every report. */
final class FakeJobTracker implements AutoCloseable {
    /** The limit without which a TaskTracker takes no jobs. */
    static final String LEADER_LEVEL = "\"leader_level\":21";

    private static final long SECONDS = 20;

    final BlockingQueue<RecordedRequest> requests = new LinkedBlockingQueue<>();

    private final HttpServer server;
    private final Set<String> ignoredRoutes = ConcurrentHashMap.newKeySet();
    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final Map<String, Function<RecordedRequest, Response>> handlers =
            Collections.synchronizedMap(new HashMap<>());
    /** Jobs that are included in each poll response until a poll lists them. */
    private final Map<String, String> jobs = Collections.synchronizedMap(new LinkedHashMap<>());

    private final Map<String, String> stops = Collections.synchronizedMap(new LinkedHashMap<>());
    volatile String stopWorkingAfter = "7s";
    volatile String drain = "";
    /** Null omits the limit. */
    volatile String terminateGrace;

    static final class RecordedRequest {
        final String route;
        final String key;
        final String authorization;
        final Map<String, Object> body;

        RecordedRequest(String route, String key, String authorization, String body) {
            this.route = route;
            this.key = key;
            this.authorization = authorization;
            this.body = body.isEmpty() ? Collections.emptyMap() : Json.read(body);
        }

        boolean lists(String list, String execution) {
            return body.get(list) instanceof List<?> values && values.contains(execution);
        }

        @Override
        public String toString() {
            return route + " " + Json.write(body);
        }
    }

    static final class Response {
        final int status;
        final String body;
        final Map<String, String> headers = new HashMap<>();
        /** If set, the response is an endless stream of these events. */
        BlockingQueue<String> events;

        Response(int status, String body) {
            this.status = status;
            this.body = body;
        }

        Response with(String header, String value) {
            headers.put(header, value);
            return this;
        }

        static Response ok(String body) {
            return new Response(200, body);
        }

        /** Builds an error response in the JobTracker's format. */
        static Response error(int status, String reason, boolean isRetryable) {
            String detail =
                    "{\"@type\":\"type.googleapis.com/google.rpc.ErrorInfo\",\"domain\":\"raftsman\",\"reason\":\""
                            + reason + "\",\"metadata\":{\"retryable\":\"" + isRetryable + "\"}}";
            return new Response(
                    status,
                    "{\"error\":{\"code\":" + status + ",\"message\":\"scripted error\",\"details\":[" + detail
                            + "]}}");
        }
    }

    FakeJobTracker() throws IOException {
        server = HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0), 0);
        server.createContext("/", this::handle);
        server.setExecutor(threads);
        server.start();
        on("POST /v1/poll", this::poll);
        on("POST /v1/complete", this::complete);
        on("POST /v1/report", any -> Response.ok("{\"logs\":[]}"));
        on("POST /v1/return", any -> Response.ok("{}"));
    }

    String address() {
        return "127.0.0.1:" + server.getAddress().getPort();
    }

    /** Sets the handler for a method and path. A handler that returns null drops the connection. */
    void on(String route, Function<RecordedRequest, Response> handler) {
        handlers.put(route, handler);
    }

    /** Leaves the requests of a route out of {@link #requests}. */
    void ignore(String route) {
        ignoredRoutes.add(route);
    }

    void push(String execution, String kind, String extraFields) {
        String job = "{\"execution\":\"" + execution + "\",\"run_id\":\"" + execution + ".0/0\",\"kind\":\"" + kind
                + "\"" + extraFields + "}";
        jobs.put(execution, job);
    }

    void stop(String execution, String reason) {
        stops.put(execution, "{\"execution\":\"" + execution + "\",\"reason\":\"" + reason + "\"}");
    }

    private void handle(HttpExchange exchange) throws IOException {
        String route = exchange.getRequestMethod() + " " + exchange.getRequestURI();
        String key = exchange.getRequestHeaders().getFirst("idempotency-key");
        RecordedRequest request = new RecordedRequest(
                route, key, exchange.getRequestHeaders().getFirst("authorization"), read(exchange.getRequestBody()));
        if (!ignoredRoutes.contains(route)) {
            requests.add(request);
        }
        Response response = handlers.getOrDefault(route, any -> Response.error(404, "PATH_UNKNOWN", false))
                .apply(request);
        if (response == null) {
            exchange.close();
            return;
        }
        byte[] body = response.body.getBytes(StandardCharsets.UTF_8);
        response.headers.forEach((name, value) -> exchange.getResponseHeaders().add(name, value));
        if (response.events != null) {
            stream(exchange, response.events);
            return;
        }
        exchange.sendResponseHeaders(response.status, body.length == 0 ? -1 : body.length);
        exchange.getResponseBody().write(body);
        exchange.close();
    }

    private static void stream(HttpExchange exchange, BlockingQueue<String> events) throws IOException {
        exchange.getResponseHeaders().set("content-type", "text/event-stream");
        exchange.sendResponseHeaders(200, 0);
        try {
            while (true) {
                exchange.getResponseBody().flush();
                exchange.getResponseBody().write(("data: " + events.take() + "\n\n").getBytes(StandardCharsets.UTF_8));
            }
        } catch (InterruptedException closed) {
            exchange.close();
        }
    }

    private static String read(InputStream in) throws IOException {
        ByteArrayOutputStream all = new ByteArrayOutputStream();
        byte[] buffer = new byte[8192];
        for (int count = in.read(buffer); count >= 0; count = in.read(buffer)) {
            all.write(buffer, 0, count);
        }
        return new String(all.toByteArray(), StandardCharsets.UTF_8);
    }

    Response poll(RecordedRequest poll) {
        jobs.keySet().removeIf(execution -> poll.lists("running", execution) || poll.lists("owed", execution));
        List<String> pushed = new ArrayList<>(jobs.values());
        List<String> stopped = new ArrayList<>(stops.values());
        if (pushed.isEmpty() && stopped.isEmpty()) {
            pause();
        }
        return Response.ok("{\"session_id\":\"1.0\",\"stop_working_after\":\"" + stopWorkingAfter + "\",\"jobs\":["
                + String.join(",", pushed) + "],\"stop\":[" + String.join(",", stopped) + "],\"limits\":{"
                + LEADER_LEVEL + (terminateGrace == null ? "" : ",\"terminate_grace\":\"" + terminateGrace + '"') + "}"
                + drain + "}");
    }

    /** Simulates the long poll's wait, briefly enough not to slow the tests. */
    private static void pause() {
        try {
            TimeUnit.MILLISECONDS.sleep(5);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    Response complete(RecordedRequest complete) {
        List<String> outcomes = new ArrayList<>();
        for (Map<String, Object> result : Json.objects(complete.body, "results")) {
            stops.remove(Json.text(result, "execution", ""));
            outcomes.add("{\"execution\":\"" + result.get("execution") + "\",\"outcome\":\"ACCEPTED\"}");
        }
        return Response.ok("{\"answers\":[" + String.join(",", outcomes) + "]}");
    }

    /** Returns the next request that matches, discarding the requests before it. */
    RecordedRequest await(Predicate<RecordedRequest> matches) throws InterruptedException {
        long deadline = MonotonicClock.deadlineAfter(java.time.Duration.ofSeconds(SECONDS));
        while (true) {
            RecordedRequest next =
                    requests.poll(MonotonicClock.remaining(deadline).toMillis(), TimeUnit.MILLISECONDS);
            if (next == null) {
                throw new AssertionError("no matching request arrived");
            }
            if (matches.test(next)) {
                return next;
            }
        }
    }

    RecordedRequest await(String route) throws InterruptedException {
        return await(request -> request.route.equals("POST /v1/" + route));
    }

    /** Waits for the next reported result. */
    Map<String, Object> awaitResult() throws InterruptedException {
        return Json.objects(await("complete").body, "results").get(0);
    }

    @Override
    public void close() {
        server.stop(0);
        threads.shutdownNow();
    }
}
