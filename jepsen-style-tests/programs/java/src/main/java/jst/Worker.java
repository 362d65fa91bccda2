package jst;

import com.fasterxml.jackson.databind.JsonNode;
import io.github.raftsman.JobContext;
import io.github.raftsman.RaftsmanException;
import io.github.raftsman.Result;
import io.github.raftsman.TaskTracker;
import java.io.BufferedReader;
import java.io.IOException;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.Channels;
import java.nio.channels.ClosedByInterruptException;
import java.nio.channels.SocketChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.TimeUnit;

/**
 * A TaskTracker on the Java SDK. It runs the same kinds of job as {@code jst test-tracker}, and records the same events.
 * {@code Kind} in {@code src/generator/spec.rs} describes the kinds.
 */
public final class Worker {
    /** The interval between a job's writes to the fenced store. */
    private static final long WRITE_EVERY_NS = TimeUnit.MILLISECONDS.toNanos(250);

    private final String identity;
    private final Recorder recorder;
    private final UnixDomainSocketAddress store;

    private Worker(Flags flags) throws IOException {
        identity = flags.text("--identity");
        recorder = new Recorder(flags.text("--exec"));
        store = UnixDomainSocketAddress.of(flags.text("--effects"));
    }

    public static void main(String[] arguments) throws IOException, InterruptedException {
        Flags flags = new Flags(List.of(arguments));
        Worker worker = new Worker(flags);
        // Loading the JSON classes would otherwise delay the first jobs.
        Recorder.JSON.readTree(Recorder.object().toString());
        TaskTracker tracker = TaskTracker.builder(flags.text("--group"))
                .addresses(flags.text("--addresses"))
                .identity(worker.identity)
                .concurrency(flags.number("--concurrency"))
                .resultsDir(Path.of(flags.text("--data-dir")))
                .drainTimeout(Duration.ofMillis(flags.number("--drain-timeout-ms")))
                .runner(worker::run)
                .build();
        try {
            tracker.run();
        } catch (RaftsmanException e) {
            // The nemesis tracker-twin starts a second process with the same identity, and one of the two must give up.
            if (!e.reason().equals("IDENTITY_IN_USE")) {
                throw e;
            }
            System.exit(1);
        }
    }

    private Result run(JobContext job) throws IOException, InterruptedException {
        record(job, "begin");
        JsonNode work = Recorder.JSON.readTree(job.payload());
        long end =
                System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(work.get("ms").asLong());
        try {
            return switch (job.kind()) {
                case "sleep", "fail" -> sleep(job, end, work.get("failures").asInt());
                case "effect" -> effect(job, end);
                case "stubborn" -> stubborn(job, end);
                case "poison" -> poison(end);
                default -> throw new IllegalArgumentException("unknown kind " + job.kind());
            };
        } catch (InterruptedException | ClosedByInterruptException e) {
            record(job, "interrupted");
            throw e;
        }
    }

    private Result sleep(JobContext job, long end, int failures) throws InterruptedException {
        TimeUnit.NANOSECONDS.sleep(end - System.nanoTime());
        record(job, "end");
        if (job.attempt() > failures) {
            return Result.success();
        }
        // The SDK takes any exception after a stop request for the job's reaction to it.
        if (job.isCancelled()) {
            throw new InterruptedException(job.cancelReason());
        }
        throw new IllegalStateException("attempt " + job.attempt() + " fails; " + failures + " failures are planned");
    }

    private Result effect(JobContext job, long end) throws IOException, InterruptedException {
        boolean isAccepted = write(job);
        while (isAccepted && pause(end)) {
            isAccepted = write(job);
        }
        record(job, "end");
        return isAccepted ? Result.success() : Result.failed("a newer execution has written to the store");
    }

    private Result stubborn(JobContext job, long end) throws IOException {
        boolean isRunning = true;
        while (isRunning) {
            try {
                write(job);
                isRunning = pause(end);
            } catch (InterruptedException | ClosedByInterruptException e) {
                Thread.interrupted();
                record(job, "interrupted");
            }
        }
        record(job, "end");
        return Result.success();
    }

    private static Result poison(long end) throws InterruptedException {
        TimeUnit.NANOSECONDS.sleep(end - System.nanoTime());
        Runtime.getRuntime().halt(1);
        throw new AssertionError("the process has ended");
    }

    /** Sleeps until the next write. Returns false if the job's time was already over. */
    private static boolean pause(long end) throws InterruptedException {
        long left = end - System.nanoTime();
        TimeUnit.NANOSECONDS.sleep(Math.min(WRITE_EVERY_NS, left));
        return left > 0;
    }

    /** Writes to the fenced store, and returns whether it accepted the fencing token. */
    private boolean write(JobContext job) throws IOException {
        JsonNode write = Recorder.object()
                .put("job", job.taskId())
                .put("run", job.runId())
                .put("execution", job.fencingToken());
        try (SocketChannel channel = SocketChannel.open(store)) {
            channel.write(StandardCharsets.UTF_8.encode(write + "\n"));
            return "accepted"
                    .equals(new BufferedReader(Channels.newReader(channel, StandardCharsets.UTF_8)).readLine());
        }
    }

    private void record(JobContext job, String event) {
        recorder.append(Recorder.object()
                .put("tracker", identity)
                .put("pid", ProcessHandle.current().pid())
                .put("job", job.taskId())
                .put("run", job.runId())
                .put("due", job.plannedTime().toString())
                .put("due_ns", nanoseconds(job.plannedTime()))
                .put("wall_ns", nanoseconds(Instant.now()))
                .put("attempt", job.attempt())
                .put("execution", job.fencingToken())
                .put("ev", event));
    }

    private static long nanoseconds(Instant time) {
        return Duration.between(Instant.EPOCH, time).toNanos();
    }
}
