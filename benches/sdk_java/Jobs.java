import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import io.github.raftsman.Result;
import io.github.raftsman.TaskTracker;
import java.lang.management.ManagementFactory;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;

/** Runs short jobs on one TaskTracker: {@code Jobs COUNT CONCURRENCY JOBS_PER_SECOND}. A rate of 0 means unlimited. */
public final class Jobs {
    public static void main(String[] args) throws Exception {
        int count = Integer.parseInt(args[0]);
        int concurrency = Integer.parseInt(args[1]);
        int rate = Integer.parseInt(args[2]);
        String group = "bench-" + System.nanoTime();
        AtomicInteger done = new AtomicInteger();
        TaskTracker tracker =
                TaskTracker.builder(group)
                        .concurrency(concurrency)
                        .runner(
                                "short",
                                job -> {
                                    done.incrementAndGet();
                                    return Result.success("ok");
                                })
                        .start();
        tracker.awaitSession(Duration.ofSeconds(10));
        JobClient client = JobClient.connect();
        long began = System.nanoTime();
        for (int sent = 0; sent < count; ) {
            int due = rate == 0 ? count : (int) Math.min(count, (System.nanoTime() - began) / 1e9 * rate);
            List<Job> jobs = new ArrayList<>();
            for (; sent < due && jobs.size() < 1_000; sent++) {
                jobs.add(Job.of("short").nodeGroup(group).param("n", "" + sent));
            }
            if (jobs.isEmpty()) {
                Thread.sleep(5);
            } else {
                client.submitAll(jobs);
            }
        }
        while (done.get() < count) {
            Thread.sleep(5);
        }
        double seconds = (System.nanoTime() - began) / 1e9;
        tracker.close();
        client.close();
        com.sun.management.OperatingSystemMXBean process =
                (com.sun.management.OperatingSystemMXBean) ManagementFactory.getOperatingSystemMXBean();
        double cpu = process.getProcessCpuTime() / 1e9;
        System.out.printf("concurrency %d: %.0f jobs/s, %d in %.1f s; Java used %.1f s of CPU time%n",
                concurrency, count / seconds, count, seconds, cpu);
    }
}
