package io.github.raftsman;

import io.github.raftsman.internal.ExecutionDetails;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.concurrent.TimeoutException;
import java.util.function.Supplier;
import java.util.stream.Collectors;

/** One execution of a job. Provides the runner's {@link JobContext} and handles cancellation. */
final class Execution implements JobContext, BizLogger, ExecutionDetails {
    private static final Log LOG = Log.of(TaskTracker.class);
    private static final byte[] EMPTY = {};
    /** The reason with which the cluster stops an execution, if it notices the timeout before the TaskTracker does. */
    private static final String CLUSTER_TIMEOUT_REASON = "run timeout";

    private static final String CUT_OFF = "cut off from the cluster";
    private static final String BLOCKED = "did not stop after its run timeout";
    /** The part of the grace period for which a running {@code once} delays the interrupt. The rest is for cleanup. */
    private static final int ONCE_PERCENT_OF_GRACE = 80;

    /** The fields of a push that can change what a job does. */
    private static final List<String> INPUT_FIELDS = Arrays.asList(
            "kind", "content_type", "payload", "payload_base64", "params", "planned_time", "checkpoint_scope");

    final String token;
    final LogBuffer lines;

    private final Map<String, Object> push;
    private final Map<String, String> params;
    private final byte[] payload;
    private final JobRunner runner;
    private final Owner owner;
    private final StepChannel channel;
    private final Instant startTime = Instant.now();
    /** The run timeout's deadline on the monotonic clock, or null if the job has no timeout. */
    private final Long timeoutDeadline;

    /** Null until the first checkpoint call. */
    private volatile CheckpointCalls checkpoints;

    private Thread thread;
    private volatile String cancelReason;
    /** Whether the job's code is known to have learned of the stop request. */
    private volatile boolean wasTold;
    /** Whether the interrupt of the stop request has reached the thread while the job's code ran. */
    private volatile boolean hasInterruptedJob;
    /** False while the execution waits for an earlier attempt of its run. */
    private volatile boolean hasStarted;

    private boolean hasRunnerEnded;
    /** Whether the run is at most once. */
    private volatile boolean isAtMostOnce;

    private boolean shouldReturn;
    private boolean isAbandoned;
    private boolean isReportedAsBlocked;
    private long graceDeadline;
    /** When the thread must be interrupted at the latest, or null if no interrupt is pending. */
    private Long interruptDeadline;

    /** Has the stack of the job's thread at the time of the run timeout. Null unless that has stopped the execution. */
    private volatile TimeoutException timeoutError;
    /** The MDC inside the middleware when the job failed, or null. */
    private volatile Map<?, ?> failureLogContext;

    private volatile FailureReport failureReport;

    private long done;
    private long total;
    private String progressMessage = "";
    private boolean hasProgress;

    /** The parts of the TaskTracker that an execution depends on. */
    interface Owner {
        LogLevel bizLogLevel();

        Payloads payloads();

        CheckpointsInTransaction checkpointsInTransaction();

        List<FailureHook> failureHooks();

        /** Returns 0 if the cluster accepts no progress message. */
        int progressMessageBytesMax();

        boolean hasBegunToDrain();

        Duration terminateGrace();

        /** Returns whether the cluster has been unreachable for so long that it may have reclaimed the executions. */
        boolean isCutOff();

        /** Returns whether no other job of the process has run beside this one. */
        boolean hasRunAlone(Execution execution);

        /** Signals that new log lines or progress are ready to send. */
        void signalUpdate();

        StepChannel openChannel(String token, Supplier<String> cancelReason);
    }

    Execution(Map<String, Object> push, JobRunner runner, int logBytesMax, Owner owner) {
        this.push = push;
        this.token = Json.text(push, "execution", "0");
        this.params = Json.stringMap(push, "params");
        byte[] payload = Json.bytes(push, "payload");
        this.payload = payload == null ? EMPTY : payload;
        this.runner = runner;
        this.lines = new LogBuffer(logBytesMax);
        this.owner = owner;
        this.channel = owner.openChannel(token, this::stopReason);
        this.isAtMostOnce = Boolean.TRUE.equals(push.get("at_most_once"));
        Duration timeout = Json.duration(push, "run_timeout");
        this.timeoutDeadline = timeout == null ? null : MonotonicClock.deadlineAfter(timeout);
    }

    /** Runs the job's code on the current thread and returns the completion, or null if another has reported it. */
    Completion run() {
        JobScope scope = new JobScope(this);
        try {
            return runInScope();
        } finally {
            scope.close();
        }
    }

    private Completion runInScope() {
        Result result;
        Throwable thrown = null;
        OutOfMemoryError outOfMemory;
        synchronized (this) {
            thread = Thread.currentThread();
            hasStarted = true;
            if (cancelReason != null) {
                interruptThread();
            }
        }
        try {
            result = runner.run(this);
            outOfMemory = result == null ? null : SharedHeap.errorIn(result.cause());
        } catch (Throwable failure) {
            outOfMemory = SharedHeap.errorIn(failure);
            thrown = ErrorText.printable(failure);
            result = resultOf(failure, thrown);
        }
        synchronized (this) {
            wasTold = wasToldToStop();
            hasRunnerEnded = true;
        }
        // An interrupt flag that the runner left behind would end the retries of the last items.
        Thread.interrupted();
        result = withCheckpointOutcome(result);
        if (result.action() != Action.EXECUTE_SUCCESS) {
            checkpoints().settle(owner.terminateGrace());
            result = withCheckpointOutcome(result);
        }
        if (checkpoints != null) {
            checkpoints.endWaits();
        }
        Result reported = result.isParked() ? result : channel.finish(result);
        boolean isReturned;
        synchronized (this) {
            thread = null;
            isReturned = shouldReturn;
        }
        // Clear the interrupt flag, which was meant only for the job's code.
        Thread.interrupted();
        boolean hasFailed = reported.action() != Action.EXECUTE_SUCCESS && !reported.isParked();
        if (hasFailed && outOfMemory != null && shouldDrop()) {
            return drop(outOfMemory);
        }
        lines.end();
        if (isAbandoned()) {
            return null;
        }
        if (!hasFailed) {
            return new Completion(this, reported, false);
        }
        JobScope.addToLogContext(failureLogContext);
        return completeFailure(thrown == null ? reported : reported.causedBy(thrown), isReturned);
    }

    /** Like {@link #run}, after the SDK's own code around the job has run out of memory. It can be repeated. */
    Completion completeOutOfMemory(OutOfMemoryError error) {
        synchronized (this) {
            thread = null;
            hasRunnerEnded = true;
        }
        if (failureReport != null) {
            return failureReport.takeCompletion();
        }
        if (shouldDrop()) {
            return drop(error);
        }
        lines.end();
        return isAbandoned() ? null : completeFailure(resultOf(error, error).causedBy(error), isReturning());
    }

    /** An at-most-once run ends either way, and only a result can carry its error. A stop has its own outcome. */
    private boolean shouldDrop() {
        return !isAtMostOnce && stopReason() == null && !owner.hasRunAlone(this);
    }

    /**
     * Leaves the execution for the cluster to reclaim. Unlike returns, reclaims are counted across all workers, so the
     * guilty run is quarantined and finally ends.
     */
    private Completion drop(OutOfMemoryError error) {
        String text = error + " while other jobs ran in the process; the execution counts as lost and uses no retry";
        LOG.warn(this + ": " + text, error);
        warn(text);
        lines.end();
        return Completion.dropped(this);
    }

    /** Ends an execution that was stopped before its job began. */
    Completion completeUnstarted() {
        cancelIfCutOff();
        lines.end();
        if (isReturning() || cancelReason == null) {
            // These reasons requeue even an at-most-once run.
            return Completion.unstarted(this, owner.hasBegunToDrain() ? "DRAINING" : "NO_SLOT");
        }
        return completeFailure(Result.exception(cancelReason), false);
    }

    /** Ends the execution with the success of an earlier attempt. */
    Completion completeLike(Completion success) {
        log(LogLevel.INFO, "an earlier attempt on this worker has succeeded, so this is its result");
        lines.end();
        return new Completion(
                this, Result.of(Action.EXECUTE_SUCCESS, Json.bytes(success.json, "result"), "", null), false);
    }

    List<Object> input() {
        return INPUT_FIELDS.stream().map(push::get).collect(Collectors.toList());
    }

    boolean hasEmitted() {
        return channel.hasEmitted();
    }

    private Completion completeFailure(Result result, boolean isReturned) {
        TimeoutException timeout = timeoutError;
        if (timeout == null && stopReason() != null) {
            FailureReport.logStop(this, result);
            return new Completion(this, result, isReturned && result.action() == Action.EXECUTE_EXCEPTION);
        }
        Result reported = timeout == null ? result : result.withErrorSuffix(ErrorText.frames(timeout));
        if (isReportedAsBlocked()) {
            return new Completion(this, reported, false);
        }
        FailureReport report = new FailureReport(this, owner.failureHooks(), new Completion(this, reported, false));
        failureReport = report;
        report.publish(result, timeout);
        return report.takeCompletion();
    }

    /** Keeps the MDC of the innermost failure, because middleware removes its keys before the failure is logged. */
    void keepLogContext() {
        if (failureLogContext == null) {
            failureLogContext = JobScope.logContext();
        }
    }

    /** Returns the report of the failure, whose hooks may still be running, or null if the execution has not failed. */
    FailureReport failureReport() {
        return failureReport;
    }

    /**
     * Publishes the failure of a job that still runs when the cluster ends its run. Returns the new thread that does so,
     * or null if the job's code has ended, has not been asked to stop yet, or was already reported.
     */
    synchronized Thread reportBlocked() {
        if (thread == null || cancelReason == null || isReportedAsBlocked) {
            return null;
        }
        isReportedAsBlocked = true;
        Result result = Result.failed(BLOCKED);
        TimeoutException blocked = withThreadStack(BLOCKED);
        // A job that was cancelled before its timeout has not failed.
        boolean hasTimedOut = timeoutError != null;
        return Threads.start("raftsman-blocked-job", () -> {
            JobScope scope = new JobScope(this);
            try {
                if (hasTimedOut) {
                    new FailureReport(this, owner.failureHooks(), null).publish(result, blocked);
                } else {
                    FailureReport.logStop(this, result.causedBy(blocked));
                }
            } finally {
                scope.close();
            }
        });
    }

    synchronized boolean isReportedAsBlocked() {
        return isReportedAsBlocked;
    }

    /** Returns the completion of an abandoned execution. It allows no retry, which would overlap the blocked thread. */
    Completion completeAbandoned() {
        return new Completion(this, Result.failed(BLOCKED + ErrorText.frames(withThreadStack(BLOCKED))), false);
    }

    private synchronized TimeoutException withThreadStack(String message) {
        TimeoutException error = new TimeoutException(message);
        error.setStackTrace(thread == null ? new StackTraceElement[0] : thread.getStackTrace());
        return error;
    }

    /** Returns whether this frame calls the job's code, so that the frames outside it do not belong to the job. */
    static boolean isOutermostFrame(StackTraceElement frame) {
        return frame.getClassName().equals(Execution.class.getName())
                && frame.getMethodName().equals("runInScope");
    }

    /** Returns null unless the job is a failure handler. */
    RunFailure runFailure() {
        return push.get("failure") == null ? null : new RunFailure(Json.object(push, "failure"));
    }

    /** Middleware can pass on a context of its own. Returns null if it has also left the job's thread. */
    static Execution behind(JobContext job) {
        JobContext context = job instanceof Execution ? job : JobScope.current();
        return context instanceof Execution ? (Execution) context : null;
    }

    /** Calls the runner or a middleware, and turns parking into a result for the middleware around it. */
    Result call(JobRunner inner, JobContext job) throws Exception {
        try {
            return withCheckpointOutcome(inner.run(job));
        } catch (Exception | JobParkedError | JobStoppedError thrown) {
            if (!isParked()) {
                throw thrown;
            }
            // A future or a reflective call wraps the error.
            if (!(thrown instanceof JobParkedError || thrown.getCause() instanceof JobParkedError)) {
                LOG.warn(
                        this + " threw an exception after it was parked; the run still waits",
                        Secrets.redact(ErrorText.printable(thrown)));
            }
            return Result.PARKED;
        }
    }

    /** Returns null unless the current thread runs a job. */
    static String currentSubmitterHeader() {
        JobContext job = JobScope.current();
        return job instanceof Execution ? ((Execution) job).channel.submitterHeader() : null;
    }

    @Override
    public boolean hasSecretPayload() {
        return Boolean.TRUE.equals(push.get("secret_payload"));
    }

    boolean isParked() {
        return checkpoints != null && checkpoints.isParked();
    }

    private Result withCheckpointOutcome(Result returned) {
        Result result = returned == null ? Result.success() : returned;
        result = checkpoints == null ? result : checkpoints.finish(result);
        if (result.action() == Action.EXECUTE_SUCCESS && wasToldToStop()) {
            return Result.exception("the job was interrupted: " + cancelReason);
        }
        // The job may have taken the stop for a permanent failure of its work.
        if (result.action() == Action.EXECUTE_FAILED && isReturning() && wasToldToStop()) {
            return Result.exception(result.error());
        }
        return result;
    }

    private synchronized boolean isReturning() {
        return shouldReturn;
    }

    @Override
    public boolean wasToldToStop() {
        return wasTold || hasNoticedInterrupt();
    }

    boolean hasInterruptedJob() {
        return hasInterruptedJob;
    }

    /** Only the SDK's own threads can show that the job has not noticed it. */
    synchronized boolean hasNoticedInterrupt() {
        if (!hasInterruptedJob || hasRunnerEnded) {
            return hasInterruptedJob && wasTold;
        }
        return !(thread instanceof JobThread) || ((JobThread) thread).hasNoticedInterrupt();
    }

    synchronized boolean isJobThread() {
        return Thread.currentThread().equals(thread);
    }

    /** Returns the reason of the stop request, or null. The caller passes it on to the job's code. */
    String tellStop() {
        cancelIfCutOff();
        String reason = cancelReason;
        if (reason != null) {
            wasTold = true;
        }
        return reason;
    }

    /** No other TaskTracker repeats an at-most-once run, so its job may continue while the cluster is unreachable. */
    private boolean hasLostLease() {
        return owner.isCutOff() && !(hasStarted && isAtMostOnce);
    }

    void cancelIfCutOff() {
        if (hasLostLease()) {
            cancel(CUT_OFF, true, TaskTrackerSession.INTERRUPT_GRACE);
        }
    }

    private Result resultOf(Throwable failure, Throwable printable) {
        Action action = Result.actionOf(failure);
        if (action == Action.EXECUTE_EXCEPTION) {
            return Result.exception(
                    cancelReason != null
                            ? ErrorText.withCause(cancelReason + " (" + printable + ")", printable)
                            : ErrorText.of(printable));
        }
        Duration retryAfter =
                failure instanceof RetryLaterException ? ((RetryLaterException) failure).retryAfter() : null;
        return Result.of(action, null, ErrorText.withCause(printable.getMessage(), printable), retryAfter);
    }

    /**
     * Asks the job's code to stop. Only the first call has an effect. With {@code shouldReturn}, the interrupted
     * execution runs again elsewhere without using up a retry.
     */
    synchronized void cancel(String reason, boolean shouldReturn, Duration grace) {
        if (cancelReason == null) {
            if (!shouldReturn && timeoutDeadline != null && (isOverdue() || reason.equals(CLUSTER_TIMEOUT_REASON))) {
                timeoutError = withThreadStack("timed out after " + Json.duration(timeout()));
            }
            this.shouldReturn = shouldReturn;
            this.graceDeadline = MonotonicClock.deadlineAfter(grace);
            this.cancelReason = reason;
            this.interruptDeadline = MonotonicClock.deadlineAfter(
                    grace.multipliedBy(ONCE_PERCENT_OF_GRACE).dividedBy(100));
            interruptIfDue();
        }
    }

    /** Precedes a runner that is declared at most once. In {@link JobTester}, the job may lack the option. */
    void beginAtMostOnceRunner(boolean enforces) {
        if (enforces && !isAtMostOnce) {
            atMostOnce();
        }
    }

    /** Delivers the interrupt of a stop request, unless running work can still be stored. */
    synchronized void interruptIfDue() {
        boolean canWait = interruptDeadline != null && !MonotonicClock.hasPassed(interruptDeadline);
        if (!canWait || checkpoints == null || !checkpoints.shouldDelayInterrupt()) {
            interruptNow();
        }
    }

    /** Delivers the interrupt of a stop request, if it is pending. */
    synchronized void interruptNow() {
        if (interruptDeadline != null && thread != null) {
            interruptThread();
        }
        interruptDeadline = null;
    }

    private synchronized void interruptThread() {
        if (!hasRunnerEnded) {
            hasInterruptedJob = true;
        }
        if (thread instanceof JobThread) {
            ((JobThread) thread).interruptForStop();
        } else {
            thread.interrupt();
        }
    }

    /** Returns a warning with the stack, once, if the job's code is still running after its grace period, or null. */
    synchronized String takeStuckWarning() {
        if (cancelReason == null || thread == null || graceDeadline == 0 || !MonotonicClock.hasPassed(graceDeadline)) {
            return null;
        }
        graceDeadline = 0;
        Throwable stuck = withThreadStack("");
        StackTraceElement[] stack = stuck.getStackTrace();
        return "still running at " + (stack.length == 0 ? "?" : stack[0]) + " after a stop request (" + cancelReason
                + "); code that never blocks must check isCancelled()" + ErrorText.frames(stuck);
    }

    boolean isOverdue() {
        return timeoutDeadline != null && MonotonicClock.hasPassed(timeoutDeadline);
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

    /** Returns whether the run timeout expired at least {@code duration} ago. */
    boolean isOverdueBy(Duration duration) {
        return timeoutDeadline != null && MonotonicClock.hasPassed(timeoutDeadline + duration.toNanos());
    }

    Duration timeout() {
        return Json.duration(push, "run_timeout");
    }

    Instant startTime() {
        return startTime;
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
    public OptionalInt retriesLeft() {
        return OptionalInt.of(isAtMostOnce ? 0 : (int) Json.number(push, "retries_left", 0));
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
        return timeout == null ? null : startTime.plus(timeout);
    }

    @Override
    public boolean isCancelled() {
        return cancelReason() != null;
    }

    @Override
    public String cancelReason() {
        String reason = tellStop();
        if (reason != null && checkpoints != null) {
            checkpoints.noteStopSeen();
        }
        return reason;
    }

    @Override
    public boolean hasStoredWork() {
        return checkpoints != null && checkpoints.hasStoredWork();
    }

    @Override
    public OptionalLong repeatedCount() {
        long count = Json.number(push, "repeated_count", -1);
        return count < 0 ? OptionalLong.empty() : OptionalLong.of(count);
    }

    @Override
    public boolean isDraining() {
        return owner.hasBegunToDrain();
    }

    /** Like {@link #cancelReason}, for the SDK's own checks, which the job's code does not see. */
    String stopReason() {
        // After a process pause, the job's code can get here before the watchdog thread has cancelled the execution.
        if (cancelReason == null && hasLostLease()) {
            return CUT_OFF;
        }
        return cancelReason;
    }

    @Override
    public void progress(long done, long total) {
        progress(done, total, null);
    }

    @Override
    public void progress(long done, long total, String message) {
        synchronized (this) {
            this.progressMessage = message == null ? "" : message;
            this.done = Math.max(done, 0);
            this.total = Math.max(total, 0);
            hasProgress = true;
        }
        owner.signalUpdate();
    }

    /** Returns the progress if it changed since the last call, and otherwise an empty map. */
    synchronized Map<String, Object> takeProgress() {
        Map<String, Object> progress = new LinkedHashMap<>();
        if (hasProgress) {
            hasProgress = false;
            progress.put("execution", token);
            progress.put("done", done);
            progress.put("total", total);
            String message = Excerpt.start(progressMessage, owner.progressMessageBytesMax());
            if (!message.isEmpty()) {
                progress.put("message", message);
            }
        }
        return progress;
    }

    @Override
    public BizLogger bizLogger() {
        return this;
    }

    @Override
    public void log(LogLevel level, String text) {
        if (level.compareTo(owner.bizLogLevel()) >= 0) {
            lines.add(level, String.valueOf(text));
            owner.signalUpdate();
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
    public String step() {
        return Json.text(Json.object(push, "parent"), "step", "");
    }

    @Override
    public void emit(Iterator<?> items) {
        if (checkpoints != null) {
            checkpoints.checkEmit();
        }
        while (items.hasNext()) {
            channel.add(items.next());
        }
    }

    @Override
    public Iterable<Input> inputs(String step) {
        return channel.inputs(step);
    }

    @Override
    public <T, E extends Exception> T once(String name, TypeRef<T> type, Work<T, E> work) throws E {
        return checkpoints().once(name, type, work);
    }

    @Override
    public void save(String name, Object value) {
        checkpoints().save(name, value);
    }

    @Override
    public <E extends Exception> void cleanup(VoidWork<E> work) throws E {
        checkpoints().cleanup(work);
    }

    @Override
    public <T> Optional<T> load(String name, TypeRef<T> type) {
        return Optional.ofNullable(checkpoints().load(name, type));
    }

    @Override
    public void waitFor(String name, Duration duration) {
        checkpoints().waitFor(name, duration);
    }

    @Override
    public void waitUntil(String name, Instant time) {
        checkpoints().waitUntil(name, time);
    }

    @Override
    public <T> T receive(String signal, TypeRef<T> type, Duration timeout, String name) {
        return checkpoints().receive(signal, type, timeout, name);
    }

    @Override
    public <T> ReceivedSignal<T> receiveAny(List<String> signals, TypeRef<T> type, Duration timeout, String name) {
        return checkpoints().receiveAny(new SignalRace(signals, timeout, name), type);
    }

    @Override
    public void snooze(Duration delay) {
        checkpoints().snooze(delay);
    }

    @Override
    public void atMostOnce() {
        checkpoints().atMostOnce();
        isAtMostOnce = true;
    }

    @Override
    public String checkpointKey(String name) {
        return Json.text(push, "checkpoint_scope", runId())
                + ':'
                + plannedTime().toEpochMilli()
                + ':'
                + name;
    }

    private synchronized CheckpointCalls checkpoints() {
        if (checkpoints == null) {
            WaitOrder order = new WaitOrder(thread, Json.duration(push, "run_timeout"));
            checkpoints = new CheckpointCalls(
                    new CheckpointStore(channel, push, this::progressFields, order), order, owner, this);
        }
        return checkpoints;
    }

    /** A negative number would make the cluster reject the whole checkpoint. */
    private synchronized Map<String, Object> progressFields() {
        Map<String, Object> fields = new LinkedHashMap<>();
        fields.put("progress_done", Math.max(0, done));
        fields.put("progress_total", Math.max(0, total));
        return fields;
    }

    @Override
    public String toString() {
        return runId() + " (" + kind() + ')';
    }
}
