package io.github.raftsman.micrometer;

import io.github.raftsman.Action;
import io.github.raftsman.Job;
import io.github.raftsman.JobContext;
import io.github.raftsman.JobMiddleware;
import io.github.raftsman.JobRunner;
import io.github.raftsman.Result;
import io.github.raftsman.SubmittedJob;
import io.github.raftsman.TaskTracker;
import io.micrometer.core.instrument.Gauge;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Timer;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Objects;
import java.util.Set;
import java.util.function.Function;

/**
 * Middleware that records the counter {@code raftsman.job.submits} and the timer {@code raftsman.job.executions}. Both
 * have the tags {@code kind} and {@code outcome}. After 100 different kinds, further kinds are tagged {@code other}.
 */
public final class JobMetrics implements JobMiddleware {
    /** Bounds the number of time series, because a fallback runner or a submitter can use any number of kinds. */
    private static final int KINDS_MAX = 100;

    private final MeterRegistry registry;
    private final Set<String> kinds = new HashSet<>();

    /**
     * Creates the middleware.
     *
     * @param registry the registry that receives the meters
     */
    public JobMetrics(MeterRegistry registry) {
        this.registry = Objects.requireNonNull(registry, "registry");
    }

    /**
     * Registers the gauges {@code raftsman.tasktracker.running} and {@code raftsman.tasktracker.healthy}, with the tag
     * {@code node_group}.
     *
     * @param tracker the TaskTracker to observe
     */
    public void monitor(TaskTracker tracker) {
        Gauge.builder("raftsman.tasktracker.running", tracker, TaskTracker::running)
                .description("The number of running executions")
                .tag("node_group", tracker.nodeGroup())
                .register(registry);
        Gauge.builder("raftsman.tasktracker.healthy", tracker, observed -> observed.isHealthy() ? 1 : 0)
                .description("1 while the TaskTracker is connected and takes jobs, and otherwise 0")
                .tag("node_group", tracker.nodeGroup())
                .register(registry);
    }

    @Override
    public List<SubmittedJob> submit(List<Job> jobs, Function<List<Job>, List<SubmittedJob>> next) {
        List<SubmittedJob> submitted;
        try {
            submitted = next.apply(jobs);
        } catch (Exception e) {
            // The insert into an outbox can throw a checked exception.
            jobs.forEach(job -> countSubmit(job, "error"));
            throw e;
        }
        for (int i = 0; i < jobs.size(); i++) {
            SubmittedJob job = submitted.get(i);
            countSubmit(
                    jobs.get(i),
                    job.rejection() != null ? "error" : job.outcome().name());
        }
        return submitted;
    }

    private void countSubmit(Job job, String outcome) {
        registry.counter(
                        "raftsman.job.submits",
                        "kind",
                        kindTag(job.kind()),
                        "outcome",
                        outcome.toLowerCase(Locale.ROOT))
                .increment();
    }

    @Override
    public Result execute(JobContext job, JobRunner next) throws Exception {
        Timer.Sample sample = Timer.start(registry);
        Action action = Action.EXECUTE_EXCEPTION;
        boolean isParked = false;
        try {
            Result result = next.run(job);
            action = result.action();
            isParked = result.isParked();
            return result;
        } catch (Exception e) {
            action = Result.actionOf(e);
            throw e;
        } finally {
            String outcome =
                    isParked ? "parked" : action.name().replace("EXECUTE_", "").toLowerCase(Locale.ROOT);
            sample.stop(registry.timer("raftsman.job.executions", "kind", kindTag(job.kind()), "outcome", outcome));
        }
    }

    private synchronized String kindTag(String kind) {
        if (kind != null && kinds.size() < KINDS_MAX) {
            kinds.add(kind);
        }
        return kinds.contains(kind) ? kind : "other";
    }
}
