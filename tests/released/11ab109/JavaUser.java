import io.github.raftsman.*;
import java.time.Duration;
import java.util.Arrays;

/** A program written against the Java SDK of release 11ab109. RAFTSMAN_ADDR names an empty cluster. */
public class JavaUser {
    static final Duration WAIT = Duration.ofSeconds(60);
    static final JobDefinition<String, String> GREET = JobDefinition.of("greet", String.class, String.class);

    public static void main(String[] args) {
        TaskTracker.Builder worker = TaskTracker.builder("default")
                .concurrency(4)
                .runner(GREET, (name, job) -> "hello " + name)
                .runner("split", JavaUser::split)
                .runner("count", JavaUser::count)
                .runner("total", JavaUser::total);
        try (TaskTracker tracker = worker.start();
                JobClient client = JobClient.builder().requestTimeout(WAIT).build()) {
            assertEquals("hello Ann", client.submit(GREET, "Ann").get());
            Job gated = Job.of("count").gate(Gate.of("lines").concurrency(1)).gateKey("acme");
            assertEquals("2", client.submit(gated.payload("to be")).result(WAIT).orThrow().text());
            Job workflow = Job.workflow(
                    Step.of("split"), Step.of("count").itemsFrom("split").parallel(2), Step.of("total").after("count"));
            assertEquals("6", client.submit(workflow.payload("to be\nor not to be")).result(WAIT).orThrow().text());
            assertEquals(JobState.FAILED, client.submit(Job.of("count").payload("")).result(WAIT).state());
            assertEquals(Outcome.CANCELLED, client.submit(Job.of("payroll").cron("0 0 9 25 * ? 2090")).cancel());
        }
        System.out.println("ok: the Java program of 11ab109");
    }

    static Result split(JobContext job) throws Exception {
        job.emit(Arrays.asList(job.payloadText().split("\n")));
        return Result.success();
    }

    static Result count(JobContext job) {
        String line = job.payloadText();
        return line.isEmpty() ? Result.failed("empty line") : Result.success(String.valueOf(line.split(" ").length));
    }

    static Result total(JobContext job) {
        int words = 0;
        for (Input input : job.inputs("count")) {
            words += Integer.parseInt(input.text());
        }
        return Result.success(String.valueOf(words));
    }

    static void assertEquals(Object expected, Object actual) {
        if (!expected.equals(actual)) {
            throw new AssertionError("expected " + expected + ", got " + actual);
        }
    }
}
