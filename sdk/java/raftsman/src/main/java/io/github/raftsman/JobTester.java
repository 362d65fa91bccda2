package io.github.raftsman;

import io.github.raftsman.internal.OrderedIds;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.function.Supplier;

/**
 * Runs jobs on the calling thread, without a cluster, for unit tests. It uses the real payload decoding, execution
 * middleware, error mapping, failure hooks and result limit. It does not enforce timeouts, and it continues a run that
 * waits or has failed only in {@link TestRun#resume}.
 *
 * <pre>{@code
 * TestRun<Label> run = JobTester.ofMethods(new Shipping()).run(SHIP, new Order(7));
 * assertEquals(new Label("7"), run.value());
 * }</pre>
 */
public final class JobTester {
    /** The cluster's default limit for the log of one execution. */
    private static final int LOG_BYTES_MAX = 64 << 10;

    private final TaskTracker.Builder worker;
    private final int attempt;
    private final boolean isDraining;

    private JobTester(TaskTracker.Builder worker, int attempt, boolean isDraining) {
        this.isDraining = isDraining;
        this.worker = worker;
        this.attempt = attempt;
    }

    /**
     * Creates a tester for the runners, middleware and codec of a builder.
     *
     * @param worker the builder, which is not started
     * @return the tester
     */
    public static JobTester of(TaskTracker.Builder worker) {
        return new JobTester(worker, 1, false);
    }

    /**
     * Creates a tester for the runners, middleware and codec of a TaskTracker, such as Spring's bean.
     *
     * @param tracker the TaskTracker, whether or not it is running
     * @return the tester
     */
    public static JobTester of(TaskTracker tracker) {
        return of(tracker.config());
    }

    /**
     * Creates a tester for the {@link JobRunnerItem} methods of an object.
     *
     * @param bean an object with annotated methods
     * @return the tester
     */
    public static JobTester ofMethods(Object bean) {
        return of(TaskTracker.builder(Job.DEFAULT_GROUP).runners(bean));
    }

    /**
     * Sets the attempt that jobs see. All earlier attempts count as retries. Default: 1.
     *
     * @param attempt 1 or more
     * @return a modified copy
     */
    public JobTester attempt(int attempt) {
        return new JobTester(worker, attempt, isDraining);
    }

    /**
     * Sets {@link JobContext#isDraining} for all executions, including those of {@link TestRun#resume}. Default: false.
     *
     * @param draining true to test how a job hands itself over
     * @return a modified copy
     */
    public JobTester draining(boolean draining) {
        return new JobTester(worker, attempt, draining);
    }

    /**
     * Runs a typed job once.
     *
     * @param <P> the payload type
     * @param <R> the result type
     * @param definition the job's definition
     * @param payload the payload, which is encoded and decoded again
     * @return the outcome, result and log lines
     * @throws SettingException if the kind has no runner
     */
    public <P, R> TestRun<R> run(JobDefinition<P, R> definition, P payload) {
        return run(
                definition.job(payload, worker.registry.payloads),
                result -> worker.registry.payloads.decodeResult(result.bytes(), definition));
    }

    /**
     * Runs a job once.
     *
     * @param job the job, with any payload, params and trace context
     * @return the outcome, the result as text, and the log lines
     * @throws SettingException if the kind has no runner
     */
    public TestRun<String> run(Job job) {
        return run(job, Result::text);
    }

    private <R> TestRun<R> run(Job job, Function<Result, R> decoder) {
        JobRegistry registry = worker.registry;
        JobRunner runner = registry.buildRunners().getOrDefault(job.kind(), registry.buildFallback());
        if (runner == null) {
            throw new SettingException("kind " + job.kind() + " has no runner; register one before you run the job");
        }
        return new Run<>(registry.defaults.applyTo(job), runner, decoder).execute();
    }

    private Map<String, Object> push(Job job) {
        Map<String, Object> params = new LinkedHashMap<>(job.params());
        params.putAll(Json.object(job.json(), "secret_params"));
        Map<String, Object> push = new LinkedHashMap<>(job.json());
        push.putIfAbsent("task_id", OrderedIds.next());
        push.put("node_group", worker.nodeGroup);
        push.put("params", params);
        push.put("job_id", "1.0");
        push.put("run_id", "1.0/1");
        push.put("planned_time", Json.time(Instant.now()));
        return push;
    }

    /** The state that the executions of one run share. */
    final class Run<R> {
        final InMemoryCheckpoints checkpoints;
        final Function<Result, R> decoder;

        private final Map<String, Object> runFields;
        private final JobRunner runner;
        private int nextAttempt = attempt;
        private int parks;
        private boolean hasSucceeded;

        Run(Job job, JobRunner runner, Function<Result, R> decoder) {
            this.checkpoints = new InMemoryCheckpoints(job);
            this.decoder = decoder;
            this.runFields = push(job);
            this.runner = runner;
        }

        void signal(String name, Object payload) {
            checkpoints.signal(name, worker.registry.payloads.encodeResult(payload, Payloads.typeOf(payload)));
        }

        TestRun<R> resume() {
            if (hasSucceeded || checkpoints.isAtMostOnce()) {
                throw new IllegalStateException("the run gets no further execution, because it "
                        + (hasSucceeded ? "has succeeded" : "is at most once"));
            }
            return execute();
        }

        private TestRun<R> execute() {
            Recorder recorder = new Recorder(checkpoints);
            Execution execution = new Execution(nextPush(), runner, LOG_BYTES_MAX, recorder);
            Map<String, Object> completed = execution.run().json;
            Result result = execution.isParked()
                    ? Result.PARKED
                    : Result.of(
                            Action.valueOf(Json.text(completed, "action", "")),
                            Json.bytes(completed, "result"),
                            Json.text(completed, "error", ""),
                            Json.duration(completed, "retry_after"));
            parks += result.isParked() ? 1 : 0;
            hasSucceeded = result.action() == Action.EXECUTE_SUCCESS;
            List<JobLogLine> lines = new ArrayList<>();
            execution.lines.unacknowledged().forEach(line -> lines.add(new JobLogLine(line)));
            return new TestRun<>(result, this, lines, recorder.items);
        }

        private Map<String, Object> nextPush() {
            int number = nextAttempt++;
            Map<String, Object> push = new LinkedHashMap<>(runFields);
            push.put("execution", number);
            push.put("execution_id", number + ".0");
            push.put("attempt", number);
            push.put("retries", number - 1 - parks);
            long retriesMax = Json.number(Json.object(runFields, "retry"), "retries_max", 0);
            push.put("retries_left", Math.max(0, retriesMax - (number - 1 - parks)));
            push.put("has_checkpoints", true);
            return push;
        }
    }

    /** Takes the place of the TaskTracker and the cluster. */
    private final class Recorder implements Execution.Owner {
        final List<byte[]> items = new ArrayList<>();
        private final InMemoryCheckpoints checkpoints;

        Recorder(InMemoryCheckpoints checkpoints) {
            this.checkpoints = checkpoints;
        }

        @Override
        public Payloads payloads() {
            return worker.registry.payloads;
        }

        @Override
        public LogLevel bizLogLevel() {
            return worker.bizLogLevel;
        }

        @Override
        public CheckpointsInTransaction checkpointsInTransaction() {
            return worker.checkpointsInTransaction;
        }

        @Override
        public List<FailureHook> failureHooks() {
            return worker.registry.failureHooks;
        }

        @Override
        public int progressMessageBytesMax() {
            return 0;
        }

        @Override
        public boolean hasBegunToDrain() {
            return isDraining;
        }

        @Override
        public Duration terminateGrace() {
            return Poller.TERMINATE_GRACE_DEFAULT;
        }

        @Override
        public boolean isCutOff() {
            return false;
        }

        @Override
        public boolean hasRunAlone(Execution execution) {
            return true;
        }

        @Override
        public void signalUpdate() {
            // The log lines are read when the job has ended.
        }

        @Override
        public StepChannel openChannel(String token, Supplier<String> cancelReason) {
            return new StepChannel(this::respond, Collections.<String, Object>emptyMap());
        }

        /** Records checkpoints and items. Other calls get an empty page from a cluster that has every feature. */
        private String respond(String path, String body) {
            if (path.equals(CheckpointStore.READ_PATH)) {
                return Json.write(checkpoints.read());
            }
            if (path.equals(CheckpointStore.WRITE_PATH)) {
                return Json.write(checkpoints.write(Json.read(body)));
            }
            if (path.equals("/v1/emit")) {
                Json.objects(Json.read(body), "items").forEach(item -> items.add(Json.bytes(item, "payload")));
            }
            return "{}";
        }
    }
}
