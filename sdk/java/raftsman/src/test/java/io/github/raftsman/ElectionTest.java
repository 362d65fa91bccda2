package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.raftsman.FakeJobTracker.RecordedRequest;
import io.github.raftsman.FakeJobTracker.Response;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Collectors;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** The requests in these tests have a read timeout of an hour, so only a leadership event can move them. */
@Timeout(30)
class ElectionTest {
    private static final String SUBMIT = "POST /v1/jobs";
    private static final String SUBSCRIBE = "GET /v1/leadership";
    private static final Duration LONG = Duration.ofHours(1);
    private static final Duration ROUND_TRIP = Duration.ofMillis(150);

    private final List<FakeJobTracker> nodes = new ArrayList<>();
    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final CompletableFuture<Response> thawed = new CompletableFuture<>();
    private ApiClient api;
    private FakeJobTracker frozen;
    private FakeJobTracker second;
    private FakeJobTracker third;

    @BeforeEach
    void start() throws IOException {
        for (int i = 0; i < 3; i++) {
            FakeJobTracker node = new FakeJobTracker();
            node.on(SUBMIT, any -> accepted(node.address()));
            nodes.add(node);
        }
        frozen = nodes.get(0);
        second = nodes.get(1);
        third = nodes.get(2);
        frozen.on(SUBMIT, any -> thawed.join());
        String addresses = nodes.stream().map(FakeJobTracker::address).collect(Collectors.joining(","));
        api = new ApiClient(Access.fromEnvironment().addresses(addresses), LONG);
        api.pool().onFirstLeader(frozen.address());
    }

    @AfterEach
    void stop() {
        thawed.complete(null);
        api.close();
        threads.shutdownNow();
        nodes.forEach(FakeJobTracker::close);
    }

    @Test
    void waitingRequestMovesToTheNewLeaderWithItsKey() throws Exception {
        BlockingQueue<String> events = stream(second, frozen.address());
        events.add(available(frozen.address(), 1));
        Future<String> response = submit(LONG);
        second.await(request -> request.route.equals(SUBSCRIBE));
        events.add("{\"unavailable\":{\"term\":2}}");
        events.add(available(third.address(), 2));
        assertEquals(third.address(), result(response));
        assertEquals("key", third.await("jobs").key);
        assertEquals(1, frozen.requests.size());
    }

    @Test
    void requestThatStartsAfterTheElectionMovesPastAWitnessThatRefuses() throws Exception {
        stream(third, second.address()).add(available(second.address(), 2));
        assertEquals(second.address(), result(submit(LONG)));
    }

    @Test
    void leaderWithAnUnknownAddressIsReachedThroughAFollower() throws Exception {
        stream(second, null).add(available("internal-2:5870", 1));
        BlockingQueue<String> events = stream(third, "internal-2:5870");
        events.add(available("internal-2:5870", 1));
        events.add(available("internal-1:5870", 2));
        assertEquals(third.address(), result(submit(LONG)));
    }

    @Test
    void lastAttemptIsNotAbandoned() throws Exception {
        BlockingQueue<String> events = stream(second, frozen.address());
        Future<String> last = submit(Duration.ZERO);
        frozen.await("jobs");
        Future<String> repeatable = submit(LONG);
        frozen.await("jobs");
        events.add(available(third.address(), 2));
        assertEquals(third.address(), result(repeatable));
        thawed.complete(accepted("late"));
        assertEquals("late", result(last));
    }

    @Test
    void slowNetworkCostsOneSubscriptionAndNoRepetition() throws Exception {
        stream(second, frozen.address()).add(available(frozen.address(), 1));
        frozen.on(SUBMIT, any -> {
            LockSupport.parkNanos(ROUND_TRIP.toNanos());
            return accepted("slow");
        });
        int sent = 0;
        for (; sent < 3 || second.requests.isEmpty(); sent++) {
            assertEquals("slow", result(submit(LONG)));
        }
        assertEquals(sent, frozen.requests.size());
        assertEquals(1, second.requests.size());
    }

    @Test
    void leaderHeaderIsFollowedUnlessTheLeaderWasUnreachable() throws Exception {
        thawed.complete(accepted("follower").with(ConnectionPool.LEADER_HEADER, third.address()));
        assertEquals("follower", result(submit(LONG)));
        assertEquals(third.address(), result(submit(LONG)));
        third.on(SUBMIT, any -> null);
        assertEquals("follower", result(submit(LONG)));
        third.requests.clear();
        assertEquals("follower", result(submit(LONG)));
        assertTrue(third.requests.stream().noneMatch(request -> request.route.equals(SUBMIT)));
    }

    @Test
    void requestMayBeDoneIfTheJobTrackerExitsAfterReceivingIt() throws Exception {
        frozen.on(SUBMIT, any -> accepted("1.0"));
        result(submit(LONG));
        frozen.on(SUBMIT, this::exit);
        assertTrue(assertThrows(UnavailableException.class, () -> api.send(request(Duration.ZERO)))
                .maybeDone());
    }

    private Response exit(RecordedRequest request) {
        frozen.close();
        return null;
    }

    /** Serves leadership events. A follower names the leader in a header, and the leader passes null. */
    private static BlockingQueue<String> stream(FakeJobTracker node, String leader) {
        Response response = Response.ok("");
        response.events = new LinkedBlockingQueue<>();
        node.on(SUBSCRIBE, any -> leader == null ? response : response.with(ConnectionPool.LEADER_HEADER, leader));
        return response.events;
    }

    private static String available(String leader, int term) {
        return "{\"available\":{\"leader\":{\"client_address\":\"" + leader + "\"},\"term\":" + term + "}}";
    }

    private Future<String> submit(Duration requestTimeout) {
        return threads.submit(() -> api.send(request(requestTimeout)));
    }

    private static ApiClient.Request request(Duration requestTimeout) {
        return new ApiClient.Request(
                "POST", "/v1/jobs", "key", () -> "{}", LONG, MonotonicClock.deadlineAfter(requestTimeout));
    }

    private static String result(Future<String> response) throws Exception {
        return Json.text(Json.read(response.get(20, TimeUnit.SECONDS)), "job_id", "");
    }

    private static Response accepted(String jobId) {
        return Response.ok("{\"outcome\":\"ACCEPTED\",\"job_id\":\"" + jobId + "\"}");
    }
}
