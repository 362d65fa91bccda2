package io.github.raftsman;

import java.time.Duration;
import java.util.Arrays;
import java.util.Map;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;

/** The command {@code submit_burst}. A submit blocks, so each has a thread, which starts once the previous one is queued. */
final class Burst {
    private static final int THREADS_MAX = 1_000;
    private static final long CHECK_NANOS = 50_000;

    final AtomicInteger succeeded = new AtomicInteger();
    final AtomicReference<RaftsmanException> firstFailure = new AtomicReference<>();

    void run(JobClient client, Job template, Map<String, Object> line, Runnable onStarted) {
        Semaphore threads = new Semaphore(THREADS_MAX);
        for (long index = 0; index < Json.number(line, "count", 0); index++) {
            Job job = job(template, line, index);
            threads.acquireUninterruptibly();
            awaitQueued(Threads.start("burst", () -> {
                try {
                    client.submit(job);
                    succeeded.incrementAndGet();
                } catch (RaftsmanException e) {
                    firstFailure.compareAndSet(null, e);
                } finally {
                    threads.release();
                }
            }));
        }
        onStarted.run();
        if (Boolean.TRUE.equals(line.get("close"))) {
            client.close();
        }
        threads.acquireUninterruptibly(THREADS_MAX);
    }

    private static void awaitQueued(Thread thread) {
        for (int checks = 1; thread.isAlive() && thread.getState() != Thread.State.TIMED_WAITING; checks++) {
            // A thread that waits for a socket counts as runnable. Its stack is expensive to read.
            if (checks % 100 == 0
                    && Arrays.stream(thread.getStackTrace())
                            .anyMatch(frame -> frame.getClassName().equals(ApiClient.class.getName()))) {
                return;
            }
            LockSupport.parkNanos(CHECK_NANOS);
        }
    }

    private static Job job(Job template, Map<String, Object> line, long index) {
        long key = index % Json.number(line, "keys", 1);
        Job job = template.param("index", Long.toString(index)).taskId(template.taskId() + "-" + index);
        switch (Json.text(line, "order", "")) {
            case "gate":
                return job.gate(Gate.of("ordered").ordered()).gateKey(Long.toString(key));
            case "debounce":
                return job.taskId(template.taskId() + "-" + key).debounce(Duration.ofHours(1));
            default:
                return job;
        }
    }
}
