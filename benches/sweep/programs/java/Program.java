import io.github.raftsman.Input;
import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobContext;
import io.github.raftsman.JobFilter;
import io.github.raftsman.JobHandle;
import io.github.raftsman.Result;
import io.github.raftsman.SubmittedJob;
import io.github.raftsman.TaskTracker;
import java.time.ZoneId;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.FutureTask;

/** The program of the Java SDK. ../../languages.py describes its modes and commands. */
public final class Program {
    private Program() {}

    public static void main(String[] args) throws Exception {
        switch (args[0]) {
            case "import" -> Class.forName(JobClient.class.getName());
            case "one" -> {
                try (JobClient client = JobClient.connect()) {
                    client.submit(Job.of("noop").nodeGroup("none").payload("x"));
                }
            }
            case "worker" -> work(args[1]);
            case "client" -> serveCommands();
            default -> throw new IllegalArgumentException("unknown mode " + args[0]);
        }
    }

    private static void work(String group) throws Exception {
        TaskTracker.builder(group)
                .concurrency(4)
                .runner("noop", job -> Result.success("1"))
                .runner("once", job -> {
                    for (int i = 0, total = count(job); i < total; i++) {
                        job.once("c" + i, String.class, () -> "1");
                    }
                    return Result.success();
                })
                .runner("log", job -> {
                    for (int i = 0, total = count(job); i < total; i++) {
                        job.bizLogger().info("imported row " + i);
                    }
                    return Result.success();
                })
                .runner("progress", job -> {
                    for (int i = 0, total = count(job); i < total; i++) {
                        job.progress(i, total);
                    }
                    return Result.success();
                })
                .runner("emit", job -> {
                    job.emit(Collections.nCopies(count(job), "x"));
                    return Result.success();
                })
                .runner("total", job -> {
                    int count = 0;
                    for (Input ignored : job.inputs("each")) {
                        count++;
                    }
                    return Result.success(String.valueOf(count));
                })
                .build()
                .run();
    }

    private static void serveCommands() throws Exception {
        try (JobClient client = JobClient.connect()) {
            List<SubmittedJob> handles = List.of();
            Scanner words = new Scanner(System.in);
            while (words.hasNext()) {
                String command = words.next();
                String group = words.next();
                int count = words.nextInt();
                Job job = Job.of("noop").nodeGroup(group).payload("x".repeat(words.nextInt()));
                switch (command) {
                    case "sequence" -> Collections.nCopies(count, job).forEach(client::submit);
                    case "trips" -> {
                        for (int i = 0; i < count; i++) {
                            client.submit(job).result();
                        }
                    }
                    case "batch" -> handles = client.submitAll(Collections.nCopies(count, job));
                    case "results" -> handles.forEach(JobHandle::result);
                    case "gather" -> gather(handles);
                    case "jobs" -> checkCount(client.jobs(JobFilter.all().nodeGroup(group)), count);
                    case "put" -> {
                        for (int i = 0; i < count; i++) {
                            client.schedules(group).put(job.taskId("s" + i).cron("0 3 1 1 *", ZoneId.of("UTC")));
                        }
                    }
                    case "schedules" -> checkCount(client.schedules(group).list(), count);
                    default -> throw new IllegalArgumentException("unknown command " + command);
                }
                System.out.println("ok");
            }
        }
    }

    /** A wait blocks, so each job gets a virtual thread. */
    private static void gather(List<SubmittedJob> handles) throws Exception {
        List<FutureTask<?>> waits = new ArrayList<>();
        for (JobHandle handle : handles) {
            FutureTask<?> wait = new FutureTask<>(handle::result);
            waits.add(wait);
            Thread.startVirtualThread(wait);
        }
        for (FutureTask<?> wait : waits) {
            wait.get();
        }
    }

    private static int count(JobContext job) {
        return Integer.parseInt(job.payloadText());
    }

    private static void checkCount(List<?> listed, int expected) {
        if (listed.size() != expected) {
            throw new IllegalStateException("the list has " + listed.size() + " entries instead of " + expected);
        }
    }
}
