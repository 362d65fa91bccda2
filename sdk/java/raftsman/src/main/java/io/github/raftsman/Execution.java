package io.github.raftsman;

import java.io.PrintWriter;
import java.io.StringWriter;
import java.time.Duration;
import java.time.Instant;
import java.util.LinkedHashMap;
import java.util.Map;

/** One execution: what user code sees of it, and how it is stopped. */
final class Execution implements JobContext, BizLogger {
    private static final byte[] NOTHING = {};
    private static final int TRACE_CHARS_MAX = 4_000;

    final String token;
    final Lines lines;

    private final Map<String, Object> push;
    private final Map<String, String> params;
    private final byte[] payload;
    private final JobRunner runner;
    private final Tracking tracking;
    private final Instant began = Instant.now();
    /** By the clock that nobody sets; null if it may run for ever. */
    private final Long timeIsUp;

    private Thread thread;
    private volatile String cancelReason;
    private boolean givesBack;
    private boolean isAbandoned;
    private long graceIsOver;
    private long done;
    private long total;
    private boolean hasProgress;

    /** What an execution asks of its TaskTracker. */
    interface Tracking {
        LogLevel bizLogLevel();

        /** Whether nobody has answered for so long that others may run what runs here. */
        boolean isCutOff();

        /** There are lines or progress to tell. */
        void hasNews();
    }

    Execution(Map<String, Object> push, JobRunner runner, int logBytesMax, Tracking tracking) {
        this.push = push;
        this.token = Json.text(push, "execution", "0");
        this.params = Json.texts(push, "params");
        byte[] payload = Json.bytes(push, "payload");
        this.payload = payload == null ? NOTHING : payload;
        this.runner = runner;
        this.lines = new Lines(logBytesMax);
        this.tracking = tracking;
        Duration timeout = Json.span(push, "run_timeout");
        this.timeIsUp = timeout == null ? null : Clock.in(timeout);
    }

    /** Runs the user's code; what it came to, as the API wants to hear it. */
    Ended run() {
        Result result;
        synchronized (this) {
            thread = Thread.currentThread();
            if (cancelReason != null) {
                thread.interrupt();
            }
        }
        try {
            result = runner.run(this);
        } catch (Throwable failure) {
            result = Result.exception(cancelReason != null ? cancelReason + " (" + failure + ")" : told(failure));
        }
        boolean isGivenBack;
        synchronized (this) {
            thread = null;
            isGivenBack = givesBack;
        }
        // An interrupt was for the user's code.
        Thread.interrupted();
        lines.end();
        Result said = result == null ? Result.success() : result;
        return new Ended(this, said, isGivenBack && said.action() == Action.EXECUTE_EXCEPTION);
    }

    /** The exception with the places that it came from; what is below the user's code says nothing. */
    private static String told(Throwable failure) {
        StringWriter all = new StringWriter();
        failure.printStackTrace(new PrintWriter(all, true));
        String trace = all.toString();
        int own = trace.indexOf("\tat " + Execution.class.getName() + ".run(");
        String told = own > 0 ? trace.substring(0, own) : trace;
        return (told.length() > TRACE_CHARS_MAX ? told.substring(0, TRACE_CHARS_MAX) + "..." : told).trim();
    }

    /** Asks user code to stop; the first reason counts. What {@code givesBack} runs again elsewhere, without a retry being used. */
    synchronized void cancel(String reason, boolean givesBack, Duration grace) {
        if (cancelReason == null) {
            this.givesBack = givesBack;
            this.graceIsOver = Clock.in(grace);
            this.cancelReason = reason;
            if (thread != null) {
                thread.interrupt();
            }
        }
    }

    /** Where user code is, if it was asked to stop and had the time to do so. Told once. */
    synchronized String stuckAt() {
        if (cancelReason == null || thread == null || graceIsOver == 0 || !Clock.isOver(graceIsOver)) {
            return null;
        }
        graceIsOver = 0;
        StackTraceElement[] stack = thread.getStackTrace();
        return stack.length == 0 ? "?" : stack[0].toString();
    }

    boolean isOverdue() {
        return timeIsUp != null && Clock.isOver(timeIsUp);
    }

    /** Discards whatever the job's code returns later. Returns false if that code is not running. */
    synchronized boolean abandon() {
        if (thread != null) {
            isAbandoned = true;
            lines.end();
        }
        return isAbandoned;
    }

    synchronized boolean isAbandoned() {
        return isAbandoned;
    }

    synchronized boolean isInThread() {
        return thread != null;
    }

    /** Whether its timeout passed at least this long ago. */
    boolean isOverdueBy(Duration duration) {
        return timeIsUp != null && Clock.isOver(timeIsUp + duration.toNanos());
    }

    Duration timeout() {
        return Json.span(push, "run_timeout");
    }

    Instant began() {
        return began;
    }

    @Override
    public String taskId() {
        return Json.text(push, "task_id", "");
    }

    @Override
    public String jobId() {
        return Json.text(push, "job_id", "");
    }

    @Override
    public String runId() {
        return Json.text(push, "run_id", "");
    }

    @Override
    public String nodeGroup() {
        return Json.text(push, "node_group", "");
    }

    @Override
    public String kind() {
        return Json.text(push, "kind", "");
    }

    @Override
    public byte[] payload() {
        return payload.clone();
    }

    @Override
    public String contentType() {
        return Json.text(push, "content_type", "");
    }

    @Override
    public Map<String, String> params() {
        return params;
    }

    @Override
    public int attempt() {
        return (int) Json.number(push, "attempt", 1);
    }

    @Override
    public int retries() {
        return (int) Json.number(push, "retries", 0);
    }

    @Override
    public int reclaims() {
        return (int) Json.number(push, "reclaims", 0);
    }

    @Override
    public Instant plannedTime() {
        return Json.instant(push, "planned_time");
    }

    @Override
    public long fencingToken() {
        return Json.number(push, "execution", 0);
    }

    @Override
    public String executionId() {
        return Json.text(push, "execution_id", "");
    }

    @Override
    public Instant deadline() {
        Duration timeout = timeout();
        return timeout == null ? null : began.plus(timeout);
    }

    @Override
    public boolean isCancelled() {
        return cancelReason() != null;
    }

    @Override
    public String cancelReason() {
        // The process may have stood still, and this asks before anybody could say so.
        if (cancelReason == null && tracking.isCutOff()) {
            return "cut off from the cluster";
        }
        return cancelReason;
    }

    @Override
    public void progress(long done, long total) {
        synchronized (this) {
            this.done = done;
            this.total = total;
            hasProgress = true;
        }
        tracking.hasNews();
    }

    /** How far it is, if that changed since it was asked last. */
    synchronized Map<String, Object> newProgress() {
        Map<String, Object> progress = new LinkedHashMap<>();
        if (hasProgress) {
            hasProgress = false;
            progress.put("execution", token);
            progress.put("done", done);
            progress.put("total", total);
        }
        return progress;
    }

    @Override
    public BizLogger bizLogger() {
        return this;
    }

    @Override
    public void log(LogLevel level, String text) {
        if (level.compareTo(tracking.bizLogLevel()) >= 0) {
            lines.add(level, String.valueOf(text));
            tracking.hasNews();
        }
    }

    @Override
    public String traceparent() {
        return Json.text(Json.object(push, "trace"), "traceparent", null);
    }

    @Override
    public String tracestate() {
        return Json.text(Json.object(push, "trace"), "tracestate", null);
    }

    @Override
    public String toString() {
        return runId() + " (" + kind() + ')';
    }
}
