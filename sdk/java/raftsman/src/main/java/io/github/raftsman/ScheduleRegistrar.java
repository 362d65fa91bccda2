package io.github.raftsman;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/** Registers a TaskTracker's schedules in the background, and retries while the cluster is unavailable. */
final class ScheduleRegistrar implements Runnable {
    private static final Log LOG = Log.of(TaskTracker.class);
    /** How long one round of attempts lasts. Each unsuccessful round logs a warning. */
    private static final Duration REQUEST_TIMEOUT = Duration.ofSeconds(30);

    private static final long RETRY_DELAY_SECONDS = 1;

    private final List<Job> schedules;
    private final JobClient client;
    private final Consumer<RaftsmanException> onRejection;
    private final CountDownLatch closed = new CountDownLatch(1);

    ScheduleRegistrar(
            List<Job> schedules,
            Access access,
            List<JobMiddleware> middleware,
            Consumer<RaftsmanException> onRejection) {
        JobClient.Builder builder = JobClient.builder().access(access).requestTimeout(REQUEST_TIMEOUT);
        middleware.forEach(builder::middleware);
        this.schedules = schedules;
        this.client = builder.build();
        this.onRejection = onRejection;
    }

    @Override
    public void run() {
        List<String> rejections = new ArrayList<>();
        try {
            for (Job schedule : schedules) {
                try {
                    register(schedule);
                } catch (RuntimeException e) {
                    rejections.add("cannot register the schedule " + schedule.taskId() + ": " + e.getMessage());
                }
            }
        } catch (InterruptedException e) {
            rejections.add("the registration of the schedules was interrupted");
        } finally {
            client.close();
        }
        if (!rejections.isEmpty() && closed.getCount() > 0) {
            String message = String.join("; ", rejections) + "; correct this, or turn the registration off";
            onRejection.accept(new RaftsmanException("SCHEDULE_REJECTED", message, false, false, null));
        }
    }

    private void register(Job schedule) throws InterruptedException {
        while (closed.getCount() > 0) {
            try {
                SubmittedJob job = client.submit(schedule);
                LOG.info("schedule " + schedule.taskId() + (job.isUnchanged() ? " is unchanged" : " is registered")
                        + " (job " + job.jobId() + ')');
                return;
            } catch (RaftsmanException e) {
                if (!isTemporary(e)) {
                    throw e;
                }
                if (!closed.await(RETRY_DELAY_SECONDS, TimeUnit.SECONDS)) {
                    LOG.warn("schedule " + schedule.taskId() + " is not registered yet: " + e.getMessage(), null);
                }
            }
        }
    }

    /** A proxy in front of a cluster that is down responds with a 5xx status that has no reason. */
    private static boolean isTemporary(RaftsmanException e) {
        return e instanceof UnavailableException
                || e.isRetryable()
                || e.reason().startsWith("HTTP_5");
    }

    void close() {
        closed.countDown();
        client.close();
    }
}
