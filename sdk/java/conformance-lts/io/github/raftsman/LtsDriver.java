package io.github.raftsman;

import com.example.driver.Places;
import com.github.ltsopensource.core.constant.ExtConfig;
import com.github.ltsopensource.core.constant.Level;
import com.github.ltsopensource.core.domain.Action;
import com.github.ltsopensource.core.domain.Job;
import com.github.ltsopensource.jobclient.JobClient;
import com.github.ltsopensource.jobclient.domain.Response;
import com.github.ltsopensource.tasktracker.Result;
import com.github.ltsopensource.tasktracker.TaskTracker;
import com.github.ltsopensource.tasktracker.runner.JobContext;
import java.io.BufferedReader;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** The conformance driver of the LTS layer. It uses the SDK directly only for JSON and to identify an execution. */
final class LtsDriver {
    /** LTS has numeric codes, but the message ends with the cluster's reason. */
    private static final Pattern REASON = Pattern.compile("\\(([A-Z_0-9]+)\\)$");

    private final PrintStream out = new PrintStream(new FileOutputStream(FileDescriptor.out), true, "UTF-8");
    private final Map<Object, BlockingQueue<Map<String, Object>>> commands = new ConcurrentHashMap<>();
    private final AtomicBoolean hasLeft = new AtomicBoolean();
    private final JobClient<?, ?> client = new JobClient<>();
    private volatile TaskTracker tracker;
    /** The second TaskTracker of the process, or null. */
    private volatile TaskTracker also;

    private LtsDriver() throws IOException {}

    public static void main(String[] args) throws IOException {
        LtsDriver driver = new LtsDriver();
        System.setOut(System.err);
        Runtime.getRuntime().addShutdownHook(new Thread(driver::onSigterm));
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            driver.handle(Json.read(line));
        }
        Runtime.getRuntime().halt(0);
    }

    private void onSigterm() {
        if (tracker != null) {
            if (also != null) {
                also.stop();
            }
            tracker.stop();
            emitLeft();
        }
        Runtime.getRuntime().halt(0);
    }

    private void handle(Map<String, Object> line) {
        switch (Json.text(line, "do", "")) {
            case "client":
                client.setNodeGroup(Json.text(line, "group", "lts"));
                client.setIdentity(Json.text(line, "identity", null));
                break;
            case "submit":
            case "submit_many":
                client.start();
                new Thread(() -> submit(line)).start();
                break;
            case "tasktracker":
                startTaskTracker(line);
                break;
            case "health":
                WorkerHealth health = tracker.raftsmanHealth();
                emit(object(
                        "answer",
                        line.get("call"),
                        "live",
                        health.isLive(),
                        "ready",
                        health.isReady(),
                        "reason",
                        health.reason()));
                break;
            case "log":
            case "end":
            case "throw":
                queue(line.get("execution")).add(line);
                break;
            default:
                throw new IllegalArgumentException("unknown command: " + line);
        }
    }

    private void submit(Map<String, Object> line) {
        JobClient<?, ?> sender = client;
        if (line.containsKey("timeout")) {
            sender = new JobClient<>();
            sender.setInvokeTimeoutMillis((int) Json.duration(line, "timeout").toMillis());
            sender.start();
        }
        boolean isBatch = line.containsKey("jobs");
        List<Map<String, Object>> specs =
                isBatch ? Json.objects(line, "jobs") : Collections.singletonList(Json.object(line, "job"));
        List<Job> jobs = specs.stream().map(LtsDriver::job).collect(Collectors.toList());
        Response response = sender.submitJob(jobs);
        Map<String, Object> answer = object("answer", line.get("call"));
        if (!response.isSuccess()) {
            answer.put("error", error(response.getMsg()));
        } else if (isBatch) {
            answer.put("jobs", Collections.nCopies(jobs.size(), object("outcome", "ACCEPTED")));
        } else {
            answer.put("outcome", "ACCEPTED");
        }
        emit(answer);
    }

    private static Job job(Map<String, Object> spec) {
        Job job = new Job();
        job.setTaskId(Json.text(spec, "task_id", UUID.randomUUID().toString()));
        job.setTaskTrackerNodeGroup(Json.text(spec, "node_group", "default"));
        Json.stringMap(spec, "params").forEach(job::setParam);
        return job;
    }

    private void startTaskTracker(Map<String, Object> line) {
        tracker = new TaskTracker() {
            @Override
            protected void join() throws InterruptedException {
                try {
                    super.join();
                } finally {
                    emitLeft();
                }
            }
        };
        start(tracker, line);
        if (line.containsKey("also")) {
            also = new TaskTracker();
            start(also, Json.object(line, "also"));
        }
        new Thread(() -> {
                    while (!tracker.raftsmanHealth().isReady() || (also != null && !also.raftsmanHealth().isReady())) {
                        LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(10));
                    }
                    emit(object("event", "ready"));
                })
                .start();
    }

    private void start(TaskTracker tracker, Map<String, Object> line) {
        tracker.setNodeGroup(Json.text(line, "node_group", "default"));
        tracker.setIdentity(Json.text(line, "identity", null));
        tracker.setWorkThreads((int) Json.number(line, "slots", 4));
        tracker.setDataPath(Json.text(line, "results_dir", null));
        tracker.addConfig(
                ExtConfig.TASK_TRACKER_JOB_RESULT_FAIL_STORE_CLOSE, String.valueOf(!line.containsKey("results_dir")));
        tracker.setBizLoggerLevel(Level.DEBUG);
        tracker.setRunnerFactory(() -> this::execute);
        tracker.start();
    }

    private Result execute(JobContext context) throws Exception {
        io.github.raftsman.JobContext current = io.github.raftsman.JobContext.current();
        String execution = Long.toUnsignedString(current.fencingToken());
        Job job = context.getJob();
        emit(object(
                "event",
                "began",
                "execution",
                execution,
                "fencing_token",
                execution,
                "run_id",
                current.runId(),
                "task_id",
                job.getTaskId(),
                "node_group",
                job.getTaskTrackerNodeGroup(),
                "params",
                job.getExtParams(),
                "attempt",
                current.attempt()));
        Map<String, Object> command =
                job.getParam("unwatched") != null ? Unwatched.await(() -> awaitCommand(execution)) : awaitCommand(execution);
        for (; command.get("do").equals("log"); command = awaitCommand(execution)) {
            String text = Json.text(command, "text", "");
            if ("ERROR".equals(command.get("level"))) {
                context.getBizLogger().error(text);
            } else {
                context.getBizLogger().info(text);
            }
        }
        emit(object("event", "returned", "execution", execution));
        String error = Json.text(command, "error", null);
        if (command.get("do").equals("throw")) {
            if (command.containsKey("place")) {
                Places.failAt(Json.text(command, "place", ""), error);
            }
            throw new Exception(error);
        }
        byte[] result = Json.bytes(command, "result");
        return new Result(
                Json.enumValue(Action.class, command, "action", Action.EXECUTE_SUCCESS),
                result == null ? error : new String(result, StandardCharsets.UTF_8));
    }

    private Map<String, Object> awaitCommand(String execution) {
        while (true) {
            try {
                return queue(execution).take();
            } catch (InterruptedException e) {
                emit(object("event", "asked_to_stop", "execution", execution));
            }
        }
    }

    private BlockingQueue<Map<String, Object>> queue(Object execution) {
        return commands.computeIfAbsent(execution, any -> new LinkedBlockingQueue<>());
    }

    private synchronized void emitLeft() {
        if (hasLeft.compareAndSet(false, true)) {
            WorkerHealth health = tracker.raftsmanHealth();
            emit(health.isLive() ? object("event", "left") : object("event", "left", "error", error(health.reason())));
        }
    }

    private static Map<String, Object> error(String message) {
        Matcher reason = REASON.matcher(message);
        return object("message", message, "reason", reason.find() ? reason.group(1) : "");
    }

    private static Map<String, Object> object(Object... namesAndValues) {
        Map<String, Object> object = new LinkedHashMap<>();
        for (int i = 0; i < namesAndValues.length; i += 2) {
            object.put((String) namesAndValues[i], namesAndValues[i + 1]);
        }
        return object;
    }

    private void emit(Map<String, Object> line) {
        out.println(Json.write(line));
    }
}
