package io.github.raftsman;

import java.lang.reflect.Method;
import java.lang.reflect.Type;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.BiFunction;
import java.util.function.Consumer;

/** Collects the runners, middleware and schedules of a {@link TaskTracker.Builder}, in any order. */
final class JobRegistry {
    final List<JobMiddleware> middleware = new ArrayList<>();
    final List<FailureHook> failureHooks = new ArrayList<>();
    final KindDefaults defaults = new KindDefaults();
    Payloads payloads = Payloads.DEFAULT;
    Decoding decoding = Decoding.DEFAULT;
    JobRunner fallback;
    boolean enforcesAtMostOnce = true;

    private final Map<String, BiFunction<Payloads, Decoding, JobRunner>> runners = new LinkedHashMap<>();
    /** For the kind of each failure handler, the job whose failures it handles. */
    private final Map<String, Job> failureHandlers = new LinkedHashMap<>();

    private final Map<String, Schedule> schedules = new LinkedHashMap<>();

    void add(String kind, BiFunction<Payloads, Decoding, JobRunner> runner) {
        if (runners.putIfAbsent(Objects.requireNonNull(kind, "kind"), runner) != null) {
            throw new SettingException("kind " + kind + " already has a runner; register only one per kind");
        }
    }

    @SuppressWarnings("unchecked") // The payload is decoded as the definition's type, which is P.
    <P, R> void add(JobDefinition<P, R> definition, TypedRunner<P, R> runner) {
        TypedRunner<Object, R> untyped = (payload, job) -> runner.run((P) payload, job);
        add(
                definition.kind(),
                (codec, options) -> new ConvertingRunner(
                        definition.payloadType(),
                        definition.resultType(),
                        untyped,
                        codec,
                        options.combinedWith(definition.decoding())));
        defaults.add(definition.template());
    }

    @SuppressWarnings("unchecked") // The payload is decoded as the definition's type, which is P.
    <P> void addFailureHandler(JobDefinition<P, ?> definition, FailureHandler<P> handler) {
        String kind = Json.text(definition.template().json(), "failure_handler", "");
        if (kind.isEmpty()) {
            throw new SettingException("the definition of " + definition.kind() + " names no failure handler; add"
                    + " defaults(job -> job.failureHandler(\"" + definition.kind() + JobFailureHandler.SUFFIX + "\"))");
        }
        TypedRunner<Object, Void> runner = (payload, job) -> {
            handler.handle((P) payload, RunFailure.handledBy(job), job);
            return null;
        };
        add(
                kind,
                (codec, options) -> new ConvertingRunner(
                        definition.payloadType(),
                        Void.class,
                        runner,
                        codec,
                        options.combinedWith(definition.decoding())));
        failureHandlers.put(kind, definition.template());
    }

    void add(Object bean, Method invocable, JobMethod method) {
        BiFunction<Payloads, Decoding, JobRunner> runner = RunnerMethods.of(bean, method.method, invocable);
        method.kinds.forEach(
                kind -> add(kind, (codec, options) -> runner.apply(codec, options.combinedWith(method.decoding))));
        method.defaults(null).forEach(defaults::add);
        if (method.isFailureHandler) {
            method.kinds.forEach(kind -> failureHandlers.put(kind, JobMethod.handledJob(kind)));
        }
        method.schedules().forEach(this::schedule);
    }

    void schedule(Job job) {
        schedule(job, byte[].class);
    }

    void schedule(Job job, Type payloadType) {
        String name = job.taskId();
        if (!job.isPeriodic()) {
            throw new SettingException(
                    "schedule " + name + " would run again at every start; give its job a cron or repeat schedule");
        }
        if (schedules.putIfAbsent(name, new Schedule(job.onConflict(OnConflict.REPLACE), payloadType)) != null) {
            throw new SettingException("two schedules are named " + name + "; give each one a name of its own");
        }
    }

    /** Returns the schedules with the defaults of their kinds, in the given node group unless they name another. */
    List<Schedule> schedules(String nodeGroup) {
        List<Schedule> completed = new ArrayList<>();
        for (Schedule schedule : schedules.values()) {
            Job job = defaults.applyTo(schedule.job);
            Job routed = job.json().containsKey("node_group") ? job : job.nodeGroup(nodeGroup);
            completed.add(new Schedule(routed, schedule.payloadType));
        }
        return completed;
    }

    /** Returns the registered kinds whose defaults have a secret payload. */
    List<String> secretKinds() {
        List<String> kinds = new ArrayList<>(runners.keySet());
        kinds.removeIf(kind -> !defaults.applyTo(failureHandlers.getOrDefault(kind, Job.of(kind)))
                .hasSecretPayload());
        return kinds;
    }

    List<String> failureHandlerKinds() {
        return new ArrayList<>(failureHandlers.keySet());
    }

    /** Returns the node group that the defaults of each registered kind name, if they name one. */
    Map<String, String> declaredGroups() {
        Map<String, String> groups = new LinkedHashMap<>();
        for (String kind : runners.keySet()) {
            groups.computeIfAbsent(
                    kind, any -> Json.text(defaults.applyTo(Job.of(kind)).json(), "node_group", null));
        }
        return groups;
    }

    /** Returns the runners by kind, each inside the middleware. */
    Map<String, JobRunner> buildRunners() {
        if (runners.isEmpty() && fallback == null) {
            throw new SettingException("the TaskTracker has no runner; register one with runner(\"kind\", job -> ...)");
        }
        Map<String, JobRunner> built = new LinkedHashMap<>();
        runners.forEach((kind, runner) -> built.put(kind, wrap(checked(kind, runner.apply(payloads, decoding)))));
        return built;
    }

    /** Returns the fallback runner inside the middleware, or null if there is none. */
    JobRunner buildFallback() {
        return fallback == null ? null : wrap(fallback);
    }

    /**
     * A failure handler needs a failure. The cluster restarts an at-most-once runner if the submitter did not know its
     * defaults.
     */
    private JobRunner checked(String kind, JobRunner runner) {
        if (failureHandlers.containsKey(kind)) {
            return job -> RunFailure.handledBy(job) != null
                    ? runner.run(job)
                    : Result.failed("kind " + kind + " is a failure handler, but this job was submitted directly");
        }
        if (!defaults.isAtMostOnce(kind)) {
            return runner;
        }
        boolean enforces = enforcesAtMostOnce;
        Consumer<JobContext> check = job -> {
            Execution execution = Execution.behind(job);
            if (execution != null) {
                execution.beginAtMostOnceRunner(enforces);
            } else if (enforces) {
                job.atMostOnce();
            }
        };
        if (runner instanceof ConvertingRunner) {
            // The mark would keep a newer worker from retrying a payload that this one cannot decode.
            return ((ConvertingRunner) runner).afterDecoding(check);
        }
        return job -> {
            check.accept(job);
            return runner.run(job);
        };
    }

    private JobRunner wrap(JobRunner runner) {
        JobRunner chain = normalized(job -> protectSecretSteps(job, runner.run(job)));
        for (int i = middleware.size() - 1; i >= 0; i--) {
            JobMiddleware outer = middleware.get(i);
            JobRunner next = chain;
            chain = normalized(job -> outer.execute(job, next));
        }
        return chain;
    }

    /** Returned steps are only as secret as their job, so the cluster would otherwise show their payloads. */
    private Result protectSecretSteps(JobContext job, Result result) {
        if (result == null
                || result.stepFields().isEmpty()
                || !defaults.applyTo(Job.ofJson(result.stepFields())).hasSecretPayload()) {
            return result;
        }
        Execution execution = Execution.behind(job);
        return execution != null && execution.hasSecretPayload()
                ? result
                : Result.failed("a returned step has a secret payload, but its job does not; set secretPayload on the"
                        + " job of kind " + job.kind());
    }

    /** Lets each middleware see the result that would be reported. */
    private static JobRunner normalized(JobRunner runner) {
        return job -> {
            Execution execution = Execution.behind(job);
            Result result = null;
            try {
                Result returned = execution != null ? execution.call(runner, job) : runner.run(job);
                result = returned == null ? Result.success() : returned.withinLimit();
                return result;
            } finally {
                if (execution != null && (result == null || result.action() != Action.EXECUTE_SUCCESS)) {
                    execution.keepLogContext();
                }
            }
        };
    }
}
