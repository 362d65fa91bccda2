package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.raftsman.FakeJobTracker.RecordedRequest;
import io.github.raftsman.FakeJobTracker.Response;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(60)
class FeedbackSubscriptionTest {
    private static final String SUCCEEDED =
            "{\"run_id\":\"1.0/0\",\"state\":\"SUCCEEDED\",\"success\":true,\"result\":\"订单\",\"attempt\":1}";
    private static final String DEAD = "{\"run_id\":\"2.0/0\",\"state\":\"DEAD\",\"error\":\"why\",\"attempt\":3}";

    private static boolean listsRun(RecordedRequest request, String list, String run) {
        return request.route.equals("POST /v1/poll-feedback")
                && Json.write(request.body.get(list)).contains('"' + run + '"');
    }

    @Test
    void feedbackIsHandledOnceAndTheHandlerOutcomeIsReported() throws Exception {
        List<String> received = new CopyOnWriteArrayList<>();
        try (FakeJobTracker jobTracker = new FakeJobTracker();
                JobClient client = JobClient.builder()
                        .addresses(jobTracker.address())
                        .identity("c1")
                        .build()) {
            jobTracker.on(
                    "POST /v1/poll-feedback", any -> Response.ok("{\"feedback\":[" + SUCCEEDED + "," + DEAD + "]}"));
            Subscription shop = client.listen("shop", feedback -> {
                received.add(feedback.runId() + feedback.resultText() + feedback.state());
                if (!feedback.isSuccess()) {
                    throw new IllegalStateException("the books are closed");
                }
            });
            RecordedRequest failed = jobTracker.await(request -> listsRun(request, "failed", "2.0/0"));
            Map<String, Object> failure = Json.objects(failed.body, "failed").get(0);
            assertEquals("java.lang.IllegalStateException: the books are closed", failure.get("error"));
            assertEquals(3L, failure.get("attempt"));
            assertEquals("shop", failed.body.get("node_group"));
            // The server redelivers the item, as if the acknowledgement were still in flight. It is acknowledged again
            // without a handler call.
            jobTracker.await(request -> listsRun(request, "heard", "1.0/0"));
            jobTracker.await(request -> listsRun(request, "heard", "1.0/0"));
            assertEquals(
                    1,
                    received.stream().filter(item -> item.startsWith("1.0/0")).count());
            assertTrue(received.containsAll(Arrays.asList("1.0/0订单SUCCEEDED", "2.0/0DEAD")));
            shop.close();
            jobTracker.await(request -> Boolean.TRUE.equals(request.body.get("leave")));
        }
    }
}
