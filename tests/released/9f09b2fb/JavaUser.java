import io.github.raftsman.*;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/** A program written against the Java SDK of release 9f09b2fb. RAFTSMAN_ADDR names an empty cluster. */
public class JavaUser {
    static final Duration MOMENT = Duration.ofMillis(10);
    static final JobDefinition<Integer, String> DECIDE = JobDefinition.of("decide", Integer.class, String.class);
    static final JobDefinition<Integer, Integer> IMPORT = JobDefinition.of("import", Integer.class, Integer.class);
    static final List<Integer> IMPORTED = new CopyOnWriteArrayList<>();

    public static void main(String[] args) {
        TaskTracker.Builder worker =
                TaskTracker.builder("default").runner(DECIDE, JavaUser::decide).runner(IMPORT, JavaUser::importRows);
        try (TaskTracker tracker = worker.start();
                JobClient client = JobClient.builder().build()) {
            TypedHandle<String> order = client.submit(DECIDE, 17);
            order.signal("rejected", "too late");
            assertEquals("too late", order.get());
            assertEquals(4, client.submit(IMPORT, 4).get());
            assertEquals(List.of(0, 1, 2, 3), IMPORTED);
        }
        System.out.println("ok: the Java program of 9f09b2fb");
    }

    /** Races two signals with an executor. */
    static String decide(Integer order, JobContext job) throws Exception {
        ExecutorService threads = Executors.newFixedThreadPool(2);
        try {
            return threads.invokeAny(List.<Callable<String>>of(
                    () -> job.receive("approved", String.class), () -> job.receive("rejected", String.class)));
        } finally {
            threads.shutdownNow();
        }
    }

    /** Resumes from a cursor after a snooze. */
    static Integer importRows(Integer rows, JobContext job) throws Exception {
        for (int next = job.load("next", Integer.class).orElse(0); next < rows; next++) {
            int row = next;
            job.once("row-" + row, Boolean.class, () -> IMPORTED.add(row));
            job.save("next", row + 1);
            if (row == 1) {
                job.snooze(MOMENT);
            }
        }
        return rows;
    }

    static void assertEquals(Object expected, Object actual) {
        if (!expected.equals(actual)) {
            throw new AssertionError("expected " + expected + ", got " + actual);
        }
    }
}
