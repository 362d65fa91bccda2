package io.github.raftsman;

import com.example.driver.Places;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Paths;
import java.time.Duration;
import java.time.ZoneId;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Collectors;

/**
 * The Java driver of the SDK conformance suite. It executes JSON commands from stdin and writes the SDK's responses and
 * events to stdout.
 *
 * <p>It uses only the SDK's public API, except for parsing and writing JSON.
 */
final class Driver {
    private final PrintStream out;
    private final Map<String, BlockingQueue<Map<String, Object>>> commands = new ConcurrentHashMap<>();
    private final Map<String, JobContext> running = new ConcurrentHashMap<>();
    private JobClient client;
    private volatile TaskTracker tracker;
    /** The second TaskTracker of the process, or null. */
    private volatile TaskTracker also;

    private volatile boolean outlivesWorker;
    private boolean hasLeft;

    private Driver() throws Exception {
        this.out = new PrintStream(new java.io.FileOutputStream(java.io.FileDescriptor.out), true, "UTF-8");
    }

    public static void main(String[] args) throws Exception {
        Driver driver = new Driver();
        Runtime.getRuntime().addShutdownHook(new Thread(driver::onSigterm));
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            driver.handleCommand(Json.read(line));
        }
        // Exit at the end of stdin, even if jobs are still running.
        Runtime.getRuntime().halt(0);
    }

    /** Handles SIGTERM. Commands are still processed during the drain. */
    private void onSigterm() {
        TaskTracker started;
        synchronized (this) {
            started = tracker;
        }
        if (started != null) {
            TaskTracker second = also;
            if (second != null) {
                start(second::close);
            }
            started.close();
            if (second != null) {
                second.close();
            }
            emitLeft();
        }
        while (outlivesWorker) {
            LockSupport.park();
        }
        Runtime.getRuntime().halt(0);
    }

    private synchronized void emitLeft() {
        if (!hasLeft) {
            Map<String, Object> event = event("left");
            if (tracker.failure() != null) {
                event.put("error", error(tracker.failure()));
            }
            emit(event);
            hasLeft = true;
        }
    }

    private static Map<String, Object> event(String name) {
        Map<String, Object> event = new LinkedHashMap<>();
        event.put("event", name);
        return event;
    }

    private void emit(Map<String, Object> line) {
        synchronized (out) {
            out.println(Json.write(line));
        }
    }

    private static void start(Runnable task) {
        Thread thread = new Thread(task);
        thread.setDaemon(true);
        thread.start();
    }

    /** The transaction is a buffer that receives the row. */
    private static JobClient.Builder clientBuilder() {
        return JobClient.builder().outbox(StringBuilder.class, StringBuilder::append);
    }

    private void handleCommand(Map<String, Object> line) {
        String name = Json.text(line, "do", "");
        switch (name) {
            case "client":
                JobClient.Builder builder = clientBuilder();
                client = builder.nodeGroup(Json.text(line, "group", null))
                        .identity(Json.text(line, "identity", null))
                        .build();
                break;
            case "call":
            case "outbox_json":
            case "submit":
            case "submit_burst":
            case "submit_typed":
            case "result_typed":
            case "health":
            case "submit_many":
            case "submit_examples":
            case "result":
            case "cancel":
            case "terminate":
            case "signal":
            case "checkpoints":
            case "retry":
            case "run":
                if (client == null) {
                    client = clientBuilder().build();
                }
                start(() -> respond(line, name));
                break;
            case "listen":
                if (client == null) {
                    client = clientBuilder().build();
                }
                client.listen(Json.text(line, "group", ""), this::handleFeedback);
                break;
            case "heard":
            case "handler_fails":
                enqueueCommand("feedback " + line.get("run_id"), line);
                break;
            case "tasktracker":
                startTaskTracker(line);
                break;
            case "log":
                running.get(Json.text(line, "execution", ""))
                        .bizLogger()
                        .log(Json.enumValue(LogLevel.class, line, "level", LogLevel.INFO), Json.text(line, "text", ""));
                break;
            case "progress":
                running.get(Json.text(line, "execution", ""))
                        .progress(
                                Json.number(line, "done", Json.number(line, "percent", 0)),
                                Json.number(line, "total", 100),
                                Json.text(line, "message", null));
                break;
            case "emit":
            case "inputs":
            case "script":
            case "end":
            case "throw":
                enqueueCommand(Json.text(line, "execution", ""), line);
                break;
            default:
                throw new IllegalArgumentException("unknown command: " + line);
        }
    }

    private BlockingQueue<Map<String, Object>> commandQueue(String key) {
        return commands.computeIfAbsent(key, any -> new LinkedBlockingQueue<>());
    }

    private void enqueueCommand(String key, Map<String, Object> line) {
        commandQueue(key).add(line);
    }

    /** Waits for a command. Each interrupt runs the callback and does not end the wait. */
    private Map<String, Object> awaitCommand(String key, Runnable interrupted) {
        while (true) {
            try {
                return commandQueue(key).take();
            } catch (InterruptedException e) {
                interrupted.run();
            }
        }
    }

    private void respond(Map<String, Object> line, String name) {
        Map<String, Object> response = new LinkedHashMap<>();
        response.put("answer", line.get("call"));
        boolean hasTimeout = line.containsKey("timeout") && !name.startsWith("result");
        JobClient.Builder builder =
                hasTimeout ? JobClient.builder().requestTimeout(Json.duration(line, "timeout")) : JobClient.builder();
        try (JobClient own = hasTimeout || Boolean.TRUE.equals(line.get("close")) ? builder.build() : null) {
            JobClient client = own != null ? own : this.client;
            switch (name) {
                case "health":
                    WorkerHealth health = tracker.health();
                    response.put("live", health.isLive());
                    response.put("ready", health.isReady());
                    response.put("reason", health.reason());
                    break;
                case "outbox_json":
                    StringBuilder row = new StringBuilder();
                    client.inTransaction(row).submit(job(Json.object(line, "job")));
                    response.put("json", row.toString());
                    break;
                case "submit_typed":
                    response.putAll(submitTyped(TypedJobs.KINDS.get(line.get("kind")), line));
                    break;
                case "result_typed":
                    response.put("value", typedResult(TypedJobs.KINDS.get(line.get("kind")), line));
                    break;
                case "submit":
                    Job single = job(Json.object(line, "job"));
                    String requestId = Json.text(line, "request_id", null);
                    response.putAll(submitted(requestId == null ? client.submit(single) : client.submit(single, requestId)));
                    break;
                case "call":
                    response.putAll(ClientCalls.respond(client, line));
                    break;
                case "submit_burst":
                    Burst burst = new Burst();
                    burst.run(client, job(Json.object(line, "job")), line, () -> emit(event("burst_started")));
                    response.put("succeeded", burst.succeeded.get());
                    if (burst.firstFailure.get() != null) {
                        throw burst.firstFailure.get();
                    }
                    break;
                case "submit_many":
                    List<Job> jobs = new ArrayList<>();
                    Json.objects(line, "jobs").forEach(job -> jobs.add(job(job)));
                    List<Map<String, Object>> all = new ArrayList<>();
                    client.submitAll(jobs).forEach(job -> all.add(submitted(job)));
                    response.put("jobs", all);
                    break;
                case "submit_examples":
                    for (Job example : JobExamples.all()) {
                        client.submit(example.nodeGroup(Json.text(line, "node_group", "")));
                    }
                    break;
                case "result":
                    JobHandle job = client.job(Json.text(line, "job_id", ""));
                    JobResult result =
                            line.containsKey("timeout") ? job.result(Json.duration(line, "timeout")) : job.result();
                    response.put("state", result.state());
                    response.put("result_base64", Json.base64(result.bytes()));
                    if (!result.error().isEmpty()) {
                        response.put("failure", result.error());
                    }
                    break;
                case "signal":
                case "checkpoints":
                case "retry":
                case "run":
                    response.putAll(CheckpointCommands.respond(client, line));
                    break;
                case "cancel":
                    response.put(
                            "outcome",
                            client.job(Json.text(line, "job_id", "")).cancel(Json.text(line, "reason", null)));
                    break;
                default:
                    String reason = Json.text(line, "reason", null);
                    boolean hasRun = line.containsKey("run_id");
                    response.put(
                            "outcome",
                            hasRun
                                    ? client.terminate(Json.text(line, "run_id", ""), reason)
                                    : client.job(Json.text(line, "job_id", "")).terminate(reason));
                    break;
            }
        } catch (RaftsmanException e) {
            response.put("error", error(e));
        }
        emit(response);
    }

    private <T> Map<String, Object> submitTyped(TypedJobs.Kind<T> kind, Map<String, Object> line) {
        Job job = client.prepare(kind.definition, kind.build.apply(line.get("value")));
        return submitted(client.submit(
                job.nodeGroup(Json.text(line, "node_group", "")).taskId(Json.text(line, "task_id", null))));
    }

    private <T> Object typedResult(TypedJobs.Kind<T> kind, Map<String, Object> line) {
        return kind.describe.apply(
                client.job(kind.definition, Json.text(line, "job_id", "")).get(Json.duration(line, "timeout")));
    }

    private <T> void addRunner(TaskTracker.Builder builder, TypedJobs.Kind<T> kind) {
        builder.runner(kind.definition, (value, job) -> {
            Map<String, Object> received = event("received");
            received.put("task_id", job.taskId());
            received.put("kind", job.kind());
            received.put("value", kind.describe.apply(value));
            emit(received);
            return value;
        });
    }

    private static <T> void addSchedule(TaskTracker.Builder builder, TypedJobs.Kind<T> kind, Map<String, Object> spec) {
        builder.schedule(Json.text(spec, "name", ""), kind.definition, kind.build.apply(spec.get("value")), job -> {
            Job bounded = spec.containsKey("end_time") ? job.endTime(Json.instant(spec, "end_time")) : job;
            for (String option : new String[] {"at_most_once", "fixed_delay", "count_runs"}) {
                bounded = spec.containsKey(option) ? with(bounded, spec, option, String.valueOf(spec.get(option))) : bounded;
            }
            if (spec.containsKey("cron")) {
                return bounded.cron(Json.text(spec, "cron", ""));
            }
            Duration interval = Json.duration(spec, "every");
            return spec.containsKey("count")
                    ? bounded.repeat(interval, Json.number(spec, "count", 0))
                    : bounded.repeat(interval);
        });
    }

    private static Map<String, Object> submitted(SubmittedJob job) {
        if (job.rejection() != null) {
            return Collections.singletonMap("error", error(job.rejection()));
        }
        Map<String, Object> response = new LinkedHashMap<>();
        response.put("job_id", job.jobId());
        response.put("outcome", job.outcome());
        return response;
    }

    private static Map<String, Object> error(RaftsmanException e) {
        Map<String, Object> error = new LinkedHashMap<>();
        error.put("reason", e.reason());
        error.put("retryable", e.isRetryable());
        error.put("maybe_done", e.maybeDone());
        error.put("message", e.getMessage());
        error.put("fields", e.fieldViolations().keySet());
        return error;
    }

    static Job job(Map<String, Object> spec) {
        Job job = Job.of(Json.text(spec, "kind", spec.containsKey("steps") ? "workflow" : ""));
        for (Map.Entry<String, Object> field : spec.entrySet()) {
            job = with(job, spec, field.getKey(), String.valueOf(field.getValue()));
        }
        return job;
    }

    private static Job with(Job job, Map<String, Object> spec, String field, String value) {
        switch (field) {
            case "kind":
            case "time_zone":
                return job;
            case "task_id":
                return job.taskId(value);
            case "node_group":
                return job.nodeGroup(value);
            case "payload_base64":
                return job.payload(Base64.getDecoder().decode(value));
            case "payload_bytes":
                return job.payload("x".repeat(Integer.parseInt(value)));
            case "debounce":
                return job.debounce(Json.duration(spec, field));
            case "params":
                return job.params(Json.stringMap(spec, field));
            case "priority":
                return job.priority(Integer.parseInt(value));
            case "delay":
                return job.triggerDelay(Json.duration(spec, field));
            case "cron":
                return spec.containsKey("time_zone") ? job.cron(value, ZoneId.of(Json.text(spec, "time_zone", ""))) : job.cron(value);
            case "secret_payload":
                return job.secretPayload(Boolean.parseBoolean(value));
            case "gate":
                return withGate(job, Json.object(spec, field));
            case "every":
                return job.repeat(Json.duration(spec, field));
            case "count_runs":
                return job.countRuns(Boolean.parseBoolean(value));
            case "fixed_delay":
                return job.fixedDelay(Boolean.parseBoolean(value));
            case "at_most_once":
                return job.atMostOnce(Boolean.parseBoolean(value));
            case "failure_handler":
                return job.failureHandler(value);
            case "reclaims_max":
                return job.reclaimsMax(Integer.parseInt(value));
            case "steps":
                return job.steps(Json.objects(spec, field).stream().map(Driver::step).collect(Collectors.toList()));
            case "max_retries":
                return job.retries(Integer.parseInt(value));
            case "retry_delay":
                return job.retryDelay(Json.duration(spec, field));
            case "feedback_group":
                return job.feedbackTo(value);
            case "traceparent":
                return job.trace(value, null);
            case "on_conflict":
                return job.onConflict(OnConflict.valueOf(value));
            default:
                throw new IllegalArgumentException("unknown job field: " + field);
        }
    }

    private static Job withGate(Job job, Map<String, Object> spec) {
        Gate gate = Gate.of(Json.text(spec, "name", ""));
        if (spec.containsKey("breaker")) {
            Map<String, Object> options = Json.object(spec, "breaker");
            Breaker breaker = Breaker.of((int) Json.number(options, "failures", 0));
            if (options.containsKey("probe_initial")) {
                breaker = breaker.probe(Json.duration(options, "probe_initial"), Json.duration(options, "probe_max"));
            }
            if (options.containsKey("give_up_after")) {
                breaker = breaker.giveUpAfter(Json.duration(options, "give_up_after"));
            }
            gate = gate.breaker(breaker);
        }
        return spec.containsKey("key") ? job.gate(gate).gateKey(Json.text(spec, "key", "")) : job.gate(gate);
    }

    /** Returns the chain of causes of a {@code throw} command, or null if it has none. */
    private static Exception causes(Map<String, Object> command) {
        List<?> messages = (List<?>) command.getOrDefault("causes", Collections.emptyList());
        Exception cause = null;
        for (int i = messages.size() - 1; i >= 0; i--) {
            cause = new Exception(messages.get(i).toString(), cause);
        }
        return cause;
    }

    private static Step step(Map<String, Object> spec) {
        String name = Json.text(spec, "name", "");
        Step step = spec.containsKey("signal")
                ? Step.signal(name, Json.text(spec, "signal", ""))
                : Step.of(name, Json.text(spec, "kind", ""));
        return Boolean.TRUE.equals(spec.get("at_most_once")) ? step.atMostOnce() : step;
    }

    private void handleFeedback(Feedback feedback) throws Exception {
        Map<String, Object> event = event("feedback");
        event.put("run_id", feedback.runId());
        event.put("success", feedback.isSuccess());
        event.put("attempt", feedback.attempt());
        event.put("result_base64", Json.base64(feedback.result()));
        emit(event);
        Map<String, Object> command = awaitCommand("feedback " + feedback.runId(), () -> {});
        if (command.get("do").equals("handler_fails")) {
            throw new Exception(Json.text(command, "error", ""));
        }
    }

    private void onFailure(JobFailure failure) {
        Map<String, Object> failed = event("failed");
        failed.put("execution", Long.toUnsignedString(failure.job().fencingToken()));
        failed.put("cause", failure.cause().name().toLowerCase(Locale.ROOT));
        failed.put("error", String.valueOf(failure.error().getMessage()));
        failure.retriesLeft().ifPresent(left -> failed.put("retries_left", left));
        emit(failed);
    }

    private TaskTracker.Builder builder(Map<String, Object> line) {
        TaskTracker.Builder builder =
                TaskTracker.builder(Json.text(line, "node_group", "default")).stopsWithProcess(false).onFailure(this::onFailure);
        builder.identity(Json.text(line, "identity", null)).concurrency((int) Json.number(line, "slots", 4));
        if (line.containsKey("results_dir")) {
            builder.resultsDir(Paths.get(Json.text(line, "results_dir", "")));
        }
        if (line.containsKey("drain_timeout")) {
            builder.drainTimeout(Json.duration(line, "drain_timeout"));
        }
        if (line.containsKey("retry_undecodable")) {
            builder.retryUndecodable(Boolean.TRUE.equals(line.get("retry_undecodable")));
        }
        builder.rejectMissingFields(Boolean.TRUE.equals(line.get("reject_missing_fields")))
                .scheduleSet(Json.text(line, "schedule_set", null))
                .pruneAfter(Json.duration(line, "prune_after"));
        if (line.containsKey("enforce_at_most_once")) {
            builder.enforceAtMostOnce(Boolean.TRUE.equals(line.get("enforce_at_most_once")));
        }
        Json.objects(line, "schedules")
                .forEach(spec -> addSchedule(builder, TypedJobs.KINDS.get(spec.get("kind")), spec));
        if (Boolean.TRUE.equals(line.get("typed"))) {
            TypedJobs.KINDS.values().forEach(kind -> addRunner(builder, kind));
        } else if (Boolean.TRUE.equals(line.get("secret_payload"))) {
            for (Object kind : (List<?>) line.get("kinds")) {
                JobDefinition<byte[], Result> definition = JobDefinition.of(kind.toString(), byte[].class, Result.class);
                builder.runner(definition.defaults(job -> job.secretPayload(true)), (payload, job) -> execute(job));
            }
        } else if (Boolean.TRUE.equals(line.get("at_most_once"))) {
            for (Object kind : (List<?>) line.get("kinds")) {
                JobDefinition<byte[], Result> definition = JobDefinition.of(kind.toString(), byte[].class, Result.class);
                builder.runner(definition.defaults(job -> job.atMostOnce(true)), (payload, job) -> execute(job));
            }
        } else if (line.get("kinds") instanceof List) {
            ((List<?>) line.get("kinds")).forEach(kind -> builder.runner(kind.toString(), this::execute));
        } else {
            builder.runner(this::execute);
        }
        for (String kind : Json.strings(line, "failure_handlers")) {
            JobDefinition<byte[], Result> definition = JobDefinition.of(kind, byte[].class, Result.class)
                    .defaults(job -> job.failureHandler(kind + ".failed")
                            .atMostOnce(Boolean.TRUE.equals(line.get("at_most_once")))
                            .secretPayload(Boolean.TRUE.equals(line.get("secret_payload"))));
            builder.failureHandler(definition, (payload, failure, job) -> execute(job, failure));
        }
        return builder;
    }

    private void startTaskTracker(Map<String, Object> line) {
        outlivesWorker = Boolean.TRUE.equals(line.get("outlives_worker"));
        TaskTracker started;
        // The first poll can provoke SIGTERM before start returns.
        synchronized (this) {
            started = builder(line).start();
            tracker = started;
            if (line.containsKey("also")) {
                Map<String, Object> second = new LinkedHashMap<>(line);
                second.remove("results_dir");
                second.putAll(Json.object(line, "also"));
                also = builder(second).start();
            }
        }
        start(() -> {
            try {
                if (started.awaitSession(Duration.ofDays(1)) && (also == null || also.awaitSession(Duration.ofDays(1)))) {
                    emit(event("ready"));
                }
                started.join();
                if (also != null) {
                    also.join();
                }
            } catch (InterruptedException | RaftsmanException e) {
                // The "left" event reports the failure.
            }
            emitLeft();
        });
    }

    private Result execute(JobContext job) throws Exception {
        return execute(job, null);
    }

    private Result execute(JobContext job, RunFailure failure) throws Exception {
        String execution = Long.toUnsignedString(job.fencingToken());
        running.put(execution, job);
        Map<String, Object> began = event("began");
        began.put("execution", execution);
        began.put("fencing_token", execution);
        began.put("run_id", job.runId());
        began.put("task_id", job.taskId());
        began.put("kind", job.kind());
        began.put("params", job.params());
        began.put("payload_base64", Json.base64(job.payload()));
        began.put("attempt", job.attempt());
        began.put("node_group", job.nodeGroup());
        job.retriesLeft().ifPresent(left -> began.put("retries_left", left));
        if (job.traceparent() != null) {
            began.put("traceparent", job.traceparent());
        }
        if (failure != null) {
            began.put("failure", Map.of("run_id", failure.runId(), "job_id", failure.jobId(), "task_id", failure.taskId(), "kind", failure.kind(),
                    "cause", failure.cause(), "error", failure.error(), "message", failure.message(), "outcome_unknown", failure.isOutcomeUnknown()));
        }
        emit(began);
        Runnable onStop = () -> {
            Map<String, Object> stopRequested = event("asked_to_stop");
            stopRequested.put("execution", execution);
            stopRequested.put("reason", job.cancelReason());
            emit(stopRequested);
        };
        Map<String, Object> command = job.params().containsKey("unwatched")
                ? Unwatched.await(() -> awaitCommand(execution, onStop))
                : awaitCommand(execution, onStop);
        while (!command.get("do").equals("end") && !command.get("do").equals("throw")) {
            if (command.get("do").equals("script")) {
                new CheckpointScript(job, this::emit).run(Json.objects(command, "calls"));
            } else {
                callInJob(job, command);
            }
            command = awaitCommand(execution, onStop);
        }
        Map<String, Object> returned = event("returned");
        returned.put("execution", execution);
        emit(returned);
        String error = Json.text(command, "error", "");
        if (command.get("do").equals("throw")) {
            if (command.containsKey("place")) {
                Places.failAt(Json.text(command, "place", ""), error);
            }
            throw new Exception(error, causes(command));
        }
        return Result.of(
                        Json.enumValue(Action.class, command, "action", Action.EXECUTE_SUCCESS),
                        Json.bytes(command, "result"),
                        error,
                        Json.duration(command, "retry_after"))
                .untruncated();
    }

    private void callInJob(JobContext job, Map<String, Object> command) {
        Map<String, Object> response = new LinkedHashMap<>();
        response.put("answer", command.get("call"));
        try {
            if (command.get("do").equals("emit")) {
                job.emit(Json.strings(command, "items"));
            } else {
                List<Object> inputs = new ArrayList<>();
                for (Input input : job.inputs()) {
                    Map<String, Object> entry = new LinkedHashMap<>();
                    entry.put("step", input.step());
                    entry.put("result_base64", Json.base64(input.bytes()));
                    inputs.add(entry);
                }
                response.put("inputs", inputs);
            }
        } catch (RaftsmanException e) {
            response.put("error", error(e));
        }
        emit(response);
    }
}
