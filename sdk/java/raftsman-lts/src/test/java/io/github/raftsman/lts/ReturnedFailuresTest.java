package io.github.raftsman.lts;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.github.ltsopensource.core.domain.Action;
import com.github.ltsopensource.spring.tasktracker.JobRunnerBuilder;
import com.github.ltsopensource.tasktracker.Result;
import com.github.ltsopensource.tasktracker.runner.JobContext;
import io.github.raftsman.JobDefinition;
import io.github.raftsman.JobTester;
import io.github.raftsman.JsonCodec;
import io.github.raftsman.TaskTracker;
import java.lang.reflect.Proxy;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import org.junit.jupiter.api.Test;

/** Tests that a failure stays a failure in whichever form a runner method returns it. */
class ReturnedFailuresTest {
    @Test
    void a_returned_failure_fails_the_job() throws Throwable {
        Object deferred = CompletableFuture.completedFuture(new Result(Action.EXECUTE_FAILED));
        for (Object failure : new Object[] {deferred, Action.EXECUTE_FAILED, io.github.raftsman.Result.failed("no")}) {
            assertEquals(Action.EXECUTE_FAILED, run(() -> failure).getAction());
        }
        CompletableFuture<Integer> failed = CompletableFuture.completedFuture("x").thenApply(Integer::valueOf);
        assertThrows(NumberFormatException.class, () -> run(() -> failed));
    }

    @Test
    void an_lts_result_also_fails_a_job_of_the_sdk() {
        JobDefinition<String, Object> kind = JobDefinition.of("k", String.class, Object.class);
        TaskTracker.Builder worker = TaskTracker.builder("g")
                .codec((JsonCodec) Proxy.newProxyInstance(
                        getClass().getClassLoader(), new Class<?>[] {JsonCodec.class}, (codec, method, arguments) -> new byte[0]))
                .runner(kind, (payload, job) -> new Result(Action.EXECUTE_LATER, "no"));
        assertEquals("EXECUTE_LATER", JobTester.of(worker).run(kind, "").result().action().name());
    }

    private static Result run(Supplier<Object> bean) throws Throwable {
        return JobRunnerBuilder.build(bean, Supplier.class.getMethod("get"), new Class<?>[0]).run(new JobContext());
    }
}
