package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.example.origin.Orders;
import java.io.IOException;
import java.util.Arrays;
import java.util.Collections;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.function.Executable;

/** Covers Java's wrappers and frames. The conformance suite covers when an origin is sent. */
@Timeout(60)
class ErrorOriginTest {
    private static Map<String, Object> originOf(Executable work) {
        return ErrorOrigin.of(assertThrows(Throwable.class, work));
    }

    private static String summary(Map<String, Object> origin) {
        return origin.get("type") + " in " + origin.get("function");
    }

    private static Exception thrownIn(String... classes) {
        Exception thrown = new IOException();
        thrown.setStackTrace(Arrays.stream(classes)
                .map(name -> new StackTraceElement(name, "run", null, -1))
                .toArray(StackTraceElement[]::new));
        return thrown;
    }

    @Test
    void originIsTheInnermostFrameOfTheApplication() {
        assertEquals(
                "{type=java.lang.NumberFormatException, file=com/example/origin/Orders.java, function=Orders.parse,"
                        + " line=14}",
                originOf(Orders::parse).toString());
        assertEquals("Orders.parseInLambda", originOf(Orders::parseInLambda).get("function"));
    }

    @Test
    void wrappersOfFuturesProxiesAndReflectionAreRemoved() {
        assertEquals(originOf(Orders::parse), originOf(Orders::parseInFuture));
        assertEquals(originOf(Orders::fetch), originOf(Orders::fetchThroughProxyAndReflection));
        assertEquals("java.lang.IllegalStateException in Orders.translate", summary(originOf(Orders::translate)));
    }

    @Test
    void futureThatFailedInALibraryHasThePlaceThatAwaitedIt() {
        CompletableFuture<Void> future = new CompletableFuture<>();
        future.completeExceptionally(thrownIn("io.netty.Channel", "java.lang.Thread"));
        assertEquals("java.io.IOException in Orders.await", summary(originOf(() -> Orders.await(future))));
    }

    @Test
    void frameworksAndGeneratedClassesAreSkipped() {
        String template = "org.springframework.jdbc.JdbcTemplate";
        Exception thrown = thrownIn(template, "shop.Orders$$SpringCGLIB$$0", "shop.$Proxy12", "javashop.Billing");
        assertEquals(
                "{type=java.io.IOException, file=javashop/Billing.class, function=Billing.run, line=0}",
                ErrorOrigin.of(thrown).toString());
        assertEquals("JdbcTemplate.run", ErrorOrigin.of(thrownIn(template)).get("function"));
        assertTrue(ErrorOrigin.of(thrownIn()).isEmpty());
    }

    @Test
    void stringsAreCutBetweenCharacters() {
        assertEquals(
                "订",
                ErrorOrigin.within(Collections.singletonMap("type", "订单"), 5).get("type"));
    }

    @Test
    void returnedFailureHasTheOriginOfItsCause() throws Exception {
        Throwable caught = assertThrows(IOException.class, Orders::fetch);
        TaskTracker.Builder worker = TaskTracker.builder("g")
                .stopsWithProcess(false)
                .runner(job -> Result.failed("no").causedBy(caught));
        try (FakeJobTracker cluster = new FakeJobTracker();
                TaskTracker tracker = worker.addresses(cluster.address()).build()) {
            tracker.start();
            cluster.push("1", "k", "");
            assertEquals(
                    "java.io.IOException in Orders.fetch", summary(Json.object(cluster.awaitResult(), "error_origin")));
        }
    }
}
