import io.github.raftsman.*;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;

/** A program that follows the Java manual of release 45aea031. RAFTSMAN_ADDR names an empty cluster. */
public class JavaUser {
    static final Duration MOMENT = Duration.ofMillis(10);
    static final JobDefinition<Void, Boolean> DECIDE = define("decide");
    static final JobDefinition<Void, Boolean> PAY = define("pay").defaults(job -> job.atMostOnce(true));
    static final JobDefinition<String, Boolean> RESET =
            JobDefinition.of("reset", String.class, Boolean.class).defaults(job -> job.secretPayload(true));
    static final JobDefinition<Void, Boolean> IMPORT = define("import");
    static final JobDefinition<Integer, Boolean> CONVERT =
            JobDefinition.of("convert", Integer.class, Boolean.class).defaults(job -> job.failureHandler("convert.failed"));
    static final List<String> EFFECTS = new CopyOnWriteArrayList<>();
    static final CountDownLatch IMPORTING = new CountDownLatch(1);
    static final CountDownLatch HANDLED = new CountDownLatch(1);

    public static void main(String[] args) throws InterruptedException {
        TaskTracker.Builder worker = TaskTracker.builder("default")
                .runner(DECIDE, (none, job) -> decide(job))
                .runner(PAY, (none, job) -> pay())
                .runner(RESET, (link, job) -> EFFECTS.add(link))
                .runner(CONVERT, (upload, job) -> convert(upload))
                .failureHandler(CONVERT, (upload, failure, job) -> markFailed(upload, failure));
        try (TaskTracker tracker = worker.start();
                JobClient client = JobClient.builder().build()) {
            JobHandle order = client.submit(Job.workflow(Step.of(DECIDE)));
            order.signal("rejected", "too late");
            order.result();
            expect("rejected: too late");

            client.submit(Job.of("pay").retries(1)).result();
            expect("paid");

            client.submit(RESET, "secret link").result();
            expect("secret link");

            client.submit(CONVERT, 17);
            HANDLED.await();
            expect("17 RETRIES_EXHAUSTED");

            String row = client.outboxJson(CONVERT, 18);
            if (!row.contains("convert.failed")) {
                throw new AssertionError("the outbox row lacks the failure handler: " + row);
            }

            JobHandle rows;
            try (TaskTracker old = startImporter("old")) {
                rows = client.submit(Job.of("import").nodeGroup("imports"));
                IMPORTING.await();
            }
            try (TaskTracker successor = startImporter("new")) {
                rows.result();
            }
            expect("row 0 on old", "row 1 on new");
        }
        System.out.println("ok: the Java program of 45aea031");
    }

    /** The execution after the wait gets the same winner. */
    static boolean decide(JobContext job) {
        ReceivedSignal<String> decision =
                job.receiveAny(List.of("approved", "rejected"), String.class, Duration.ofHours(1), "decision");
        job.waitFor("cool-off", MOMENT);
        return EFFECTS.add(decision.signal() + ": " + decision.payload());
    }

    static boolean pay() throws IOException {
        EFFECTS.add("paid");
        throw new IOException("the bank did not respond");
    }

    static boolean convert(int upload) throws IOException {
        throw new IOException("upload " + upload + " is damaged");
    }

    static void markFailed(int upload, RunFailure failure) {
        EFFECTS.add(upload + " " + failure.cause());
        HANDLED.countDown();
    }

    static TaskTracker startImporter(String name) {
        return TaskTracker.builder("imports").runner(IMPORT, (none, job) -> importRows(name, job)).start();
    }

    /** The first row lasts until its worker drains. */
    static boolean importRows(String worker, JobContext job) throws InterruptedException {
        for (int row = job.load("next", Integer.class).orElse(0); row < 2; row++) {
            EFFECTS.add("row " + row + " on " + worker);
            IMPORTING.countDown();
            while (row == 0 && !job.isDraining()) {
                Thread.sleep(MOMENT.toMillis());
            }
            job.save("next", row + 1);
            if (job.isDraining()) {
                job.snooze(Duration.ZERO);
            }
        }
        return true;
    }

    static JobDefinition<Void, Boolean> define(String kind) {
        return JobDefinition.of(kind, Void.class, Boolean.class);
    }

    static void expect(String... expected) {
        if (!EFFECTS.equals(List.of(expected))) {
            throw new AssertionError("expected " + List.of(expected) + ", got " + EFFECTS);
        }
        EFFECTS.clear();
    }
}
