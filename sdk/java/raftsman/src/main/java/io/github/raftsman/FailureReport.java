package io.github.raftsman;

import java.time.Duration;
import java.util.List;

/** Logs the failure of one execution and calls the failure hooks, which may hold back its result only briefly. */
final class FailureReport {
    private static final Log LOG = Log.of(TaskTracker.class);
    private static final int LOGGED_BYTES_MAX = 4_000;
    /** This is enough for a request to an error tracker, and ends within the default grace period of a timeout. */
    static final Duration HOOKS_WAIT_MAX = Duration.ofSeconds(5);

    private final Execution job;
    private final List<FailureHook> hooks;
    private final Completion completion;
    private final Thread thread = Thread.currentThread();
    private final long deadline = MonotonicClock.deadlineAfter(HOOKS_WAIT_MAX);
    private boolean isCompletionTaken;

    FailureReport(Execution job, List<FailureHook> hooks, Completion completion) {
        this.job = job;
        this.hooks = hooks;
        this.completion = completion;
    }

    /** Logs an execution that ended because it was cancelled, terminated, drained or cut off. */
    static void logStop(Execution job, Result result) {
        LOG.warn(describe(job, result), Secrets.redact(causeOf(result)));
    }

    /** Runs on the thread that created the report. {@code timeout} is null unless the execution has timed out. */
    void publish(Result result, Throwable timeout) {
        Throwable error = causeOf(result);
        if (timeout != null) {
            if (error != null) {
                timeout.addSuppressed(error);
            }
            error = timeout;
        } else if (error == null && !hooks.isEmpty()) {
            error = exceptionFor(result);
        }
        // An error tracker that also reads the log recognizes the same exception, and records it only once.
        if (result.action() == Action.EXECUTE_LATER || (timeout != null && !job.isReportedAsBlocked())) {
            LOG.warn(describe(job, result), Secrets.redact(error));
        } else {
            LOG.error(describe(job, result), Secrets.redact(error));
        }
        FailureCause cause = timeout != null ? FailureCause.TIMEOUT : FailureCause.ERROR;
        for (FailureHook hook : hooks) {
            try {
                hook.onFailure(new JobFailure(job, error, cause, result.action()));
            } catch (Throwable e) {
                LOG.error("the failure hook threw an exception for " + job, Secrets.redact(ErrorText.printable(e)));
            }
        }
    }

    boolean isOverdue() {
        return MonotonicClock.hasPassed(deadline);
    }

    /** Returns the completion to its first caller, who must report it, and null to all others. */
    synchronized Completion takeCompletion() {
        if (isCompletionTaken) {
            return null;
        }
        isCompletionTaken = true;
        if (!hooks.isEmpty() && !thread.equals(Thread.currentThread())) {
            LOG.warn("the failure hook for " + job + " has not returned; reporting the result without waiting", null);
            thread.interrupt();
        }
        return completion;
    }

    private static Throwable causeOf(Result result) {
        return result.cause() == null ? null : ErrorText.printable(result.cause());
    }

    /** An error tracker would group all returned failures by the SDK's own frames, so the exception has none. */
    private static Throwable exceptionFor(Result result) {
        Throwable error = result.action() == Action.EXECUTE_FAILED
                ? new PermanentFailureException(result.error())
                : result.action() == Action.EXECUTE_LATER
                        ? new RetryLaterException(result.error(), result.retryAfter())
                        : new RuntimeException(result.error());
        error.setStackTrace(new StackTraceElement[0]);
        return error;
    }

    private static String describe(Execution job, Result result) {
        // The logger prints the stack of an exception, so the message omits it.
        String error = result.cause() == null ? result.error() : result.error().split("\\R", 2)[0];
        return Secrets.redact("job " + job.kind() + " (run " + job.runId() + ", attempt " + job.attempt()
                + ") ended with " + result.action() + ": " + Excerpt.of(error, LOGGED_BYTES_MAX));
    }
}
