import io.github.raftsman.*;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;

/** A program written against the Java SDK of release d6990772. RAFTSMAN_ADDR names an empty cluster. */
public class JavaUser {
    public record Parcel(int grams) {}

    static final Duration MOMENT = Duration.ofMillis(10);
    static final JobDefinition<Integer, String> FULFIL = JobDefinition.of("fulfil", Integer.class, String.class);
    static final JobDefinition<Parcel, Integer> WEIGH = JobDefinition.of("weigh", Parcel.class, Integer.class);
    static final List<String> CHARGES = new CopyOnWriteArrayList<>();

    public static void main(String[] args) {
        TaskTracker.Builder worker = TaskTracker.builder("default")
                .retryUndecodable(true)
                .runner(FULFIL, JavaUser::fulfil)
                .runner(WEIGH.rejectMissingFields(), (parcel, job) -> parcel.grams());
        try (TaskTracker tracker = worker.start();
                JobClient client = JobClient.builder().build()) {
            TypedHandle<String> order = client.submit(FULFIL, 950);
            String runId = order.signal("packed", new Parcel(250));
            assertEquals("paid 950 for 250 g", order.get());
            assertEquals(1, CHARGES.size());
            assertEquals(5, client.run(runId).checkpoints().checkpoints().size());

            JobHandle workflow = client.submit(
                    Job.workflow(Step.signal("packing", "packed"), Step.of("weigh").payloadFrom("packing").atMostOnce()));
            workflow.signal("packed", new Parcel(40));
            assertEquals("40", workflow.result().orThrow().text());
            Job poll = Job.of("poll").repeat(Duration.ofHours(1)).fixedDelay(true);
            assertEquals(Outcome.CANCELLED, client.submit(poll).cancel());
        }
        System.out.println("ok: the Java program of d6990772");
    }

    static String fulfil(Integer cents, JobContext job) throws Exception {
        int paid = job.once("charge", Integer.class, () -> {
            CHARGES.add(job.checkpointKey("charge"));
            return cents;
        });
        if (job.load("polls", Integer.class).isEmpty()) {
            job.save("polls", 1);
            job.snooze(MOMENT);
        }
        job.waitFor("cool-off", MOMENT);
        try {
            return job.receive("cancelled", String.class, MOMENT);
        } catch (SignalTimeoutException expected) {
            Parcel parcel = job.receive("packed", Parcel.class);
            job.atMostOnce();
            return "paid " + paid + " for " + parcel.grams() + " g";
        }
    }

    static void assertEquals(Object expected, Object actual) {
        if (!expected.equals(actual)) {
            throw new AssertionError("expected " + expected + ", got " + actual);
        }
    }
}
