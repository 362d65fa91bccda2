package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Collections;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

class RunnerMethodsTest {
    interface Audited {
        @JobRunnerItem("audit")
        default String audit() {
            return "from the interface";
        }
    }

    static class Deferring {
        @JobRunnerItem("deferred")
        @SuppressWarnings("FutureReturnValueIgnored") // The declared type hides the future on purpose.
        public Object deferred(String number) {
            return CompletableFuture.supplyAsync(() -> Integer.valueOf(number));
        }

        @JobRunnerItem("parallel")
        public List<CompletableFuture<Integer>> parallel(String number) {
            return Collections.singletonList(CompletableFuture.supplyAsync(() -> Integer.valueOf(number)));
        }
    }

    static class Parent implements Audited {
        @JobRunnerItem("inherited")
        String inherited() {
            return "from the parent";
        }
    }

    static class Shipping extends Parent {
        @JobRunnerItem({"order.ship", "订单"})
        public Result ship(JobContext job, BizLogger log) {
            return Result.later("later");
        }

        @JobRunnerItem("action")
        public Action action() {
            return Action.EXECUTE_FAILED;
        }

        @JobRunnerItem("nothing")
        public void nothing() {}

        @JobRunnerItem("broken")
        public byte[] broken() {
            throw new IllegalStateException("as it was thrown");
        }
    }

    static class TwoPayloads {
        @JobRunnerItem("wrong")
        public void wrong(int a, int b) {}
    }

    static class Generic<T> {
        @JobRunnerItem("wrong")
        public void wrong(List<T> payload) {}
    }

    static class Asynchronous {
        @JobRunnerItem("wrong")
        public CompletableFuture<String> wrong() {
            return new CompletableFuture<>();
        }
    }

    @Test
    void methodsBecomeRunnersOfTheirKinds() {
        JobTester tester = JobTester.ofMethods(new Shipping());
        assertEquals("from the parent", tester.run(Job.of("inherited")).value());
        assertEquals("from the interface", tester.run(Job.of("audit")).value());
        assertEquals("", tester.run(Job.of("nothing")).value());
        assertEquals(
                Action.EXECUTE_FAILED, tester.run(Job.of("action")).result().action());
        assertEquals(
                Action.EXECUTE_LATER, tester.run(Job.of("order.ship")).result().action());
        assertEquals(Action.EXECUTE_LATER, tester.run(Job.of("订单")).result().action());
        assertTrue(tester.run(Job.of("broken"))
                .result()
                .error()
                .startsWith("java.lang.IllegalStateException: as it was thrown"));
    }

    @Test
    void returnedFutureDeterminesTheOutcome() {
        JobTester tester = JobTester.ofMethods(new Deferring());
        assertEquals("7", tester.run(Job.of("deferred").payload("7")).value());
        Result failure = tester.run(Job.of("deferred").payload("x")).result();
        assertTrue(failure.error().startsWith("java.lang.NumberFormatException"));
    }

    @Test
    void returnedListOfFuturesDeterminesTheOutcome() {
        JobTester tester = JobTester.ofMethods(new Deferring());
        assertEquals("[7]", tester.run(Job.of("parallel").payload("7")).value());
        Result failure = tester.run(Job.of("parallel").payload("x")).result();
        assertTrue(failure.error().startsWith("java.lang.NumberFormatException"));
    }

    @Test
    void failedWorkInsideAResultIsNotASuccess() {
        CompletableFuture<Integer> failed = new CompletableFuture<>();
        failed.completeExceptionally(new IllegalStateException());
        assertEquals(
                Action.EXECUTE_EXCEPTION,
                resultOf((Callable<Integer>) failed::get).action());
        assertEquals(Action.EXECUTE_EXCEPTION, resultOf((Runnable) failed::join).action());
        assertEquals(Action.EXECUTE_EXCEPTION, resultOf(new Object[] {failed}).action());
        Object map = Collections.singletonMap("a", failed);
        assertEquals(Action.EXECUTE_EXCEPTION, resultOf(map).action());
        assertEquals(
                Action.EXECUTE_FAILED, resultOf(Collections.singletonList(map)).action());
        Object finished = Collections.singletonMap("a", CompletableFuture.completedFuture(7));
        assertEquals("{\"a\":7}", resultOf(finished).text());
    }

    @Test
    void anonymousCallableIsCalled() {
        Callable<Integer> work = new Callable<Integer>() {
            @Override
            public Integer call() {
                return 7;
            }
        };
        assertEquals("7", resultOf(work).text());
    }

    private static Result resultOf(Object returned) {
        JobDefinition<String, Object> kind = JobDefinition.of("k", String.class, Object.class);
        TaskTracker.Builder worker = TaskTracker.builder("g").runner(kind, (payload, job) -> returned);
        return JobTester.of(worker).run(kind, "").result();
    }

    @Test
    void invalidRunnersAreRejected() {
        assertRejected(new TwoPayloads(), "has 2 payload parameters");
        assertRejected(new Generic<String>(), "has a type variable");
        assertRejected(new Asynchronous(), "returns before its work is done");
        assertRejected(new Object(), "has no method with @JobRunnerItem");
    }

    static void assertRejected(Object bean, String text) {
        String message = assertThrows(SettingException.class, () -> JobTester.ofMethods(bean))
                .getMessage();
        assertTrue(message.contains(text), message);
    }
}
