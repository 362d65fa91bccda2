package io.github.raftsman;

import java.util.ArrayDeque;
import java.util.HashMap;
import java.util.Map;
import java.util.Queue;

/**
 * The attempts of runs on this TaskTracker. After a lost lease, a run can return to a TaskTracker that is executing it
 * or has finished it.
 */
final class RunAttempts {
    /** How many ignored successes are kept. A forgotten one only makes its job run again. */
    private static final int SUCCESSES_MAX = 100;

    /** The latest attempt of each run that is executing, or whose success the cluster has not accepted. */
    private final Map<String, Execution> byRun = new HashMap<>();
    /** The successes that a later attempt with the same input may report, by execution. */
    private final Map<String, Completion> successes = new HashMap<>();
    /** The executions whose success the cluster has called stale, oldest first. */
    private final Queue<String> ignored = new ArrayDeque<>();

    /** Like {@link Execution#run}, but first waits for an earlier attempt, which may do the work. */
    Completion run(Execution execution) throws InterruptedException {
        Completion success;
        boolean hasBegun;
        synchronized (this) {
            hasBegun = awaitEarlier(execution);
            success = hasBegun ? replaceEarlier(execution) : null;
        }
        if (!hasBegun) {
            return execution.completeUnstarted();
        }
        Completion completion = null;
        try {
            completion = success == null ? execution.run() : execution.completeLike(success);
            return completion;
        } finally {
            end(execution, completion);
        }
    }

    /** Forgets a success that the cluster has accepted. */
    synchronized void acknowledge(String token, String outcome) {
        if (!outcome.equals("STALE")) {
            forget(token);
        } else if (successes.containsKey(token) && ignored.add(token) && ignored.size() > SUCCESSES_MAX) {
            forget(ignored.remove());
        }
    }

    /** Returns false if the execution was stopped while it waited. */
    private synchronized boolean awaitEarlier(Execution execution) throws InterruptedException {
        while (isExecuting(byRun.get(execution.runId()))) {
            wait(OpenCalls.TICK.toMillis());
            if (execution.stopReason() != null) {
                return false;
            }
        }
        return true;
    }

    /** An attempt that has parked its run does not count, because the job may have caught that and never end. */
    private boolean isExecuting(Execution attempt) {
        return attempt != null && !successes.containsKey(attempt.token) && !attempt.isParked();
    }

    /** Returns the success of the earlier attempt if it has done the work of this execution, or null. */
    private Completion replaceEarlier(Execution execution) {
        Execution earlier = byRun.put(execution.runId(), execution);
        Completion success = earlier == null ? null : successes.remove(earlier.token);
        return success != null && earlier.input().equals(execution.input()) ? success : null;
    }

    /** A job that was told of a stop has no success, and items would be missing from a later execution. */
    private void end(Execution execution, Completion completion) {
        boolean isReusable = completion != null
                && Action.EXECUTE_SUCCESS.name().equals(completion.json.get("action"))
                && !execution.hasEmitted();
        synchronized (this) {
            if (!isReusable) {
                byRun.remove(execution.runId(), execution);
            } else if (execution.equals(byRun.get(execution.runId()))) {
                successes.put(execution.token, completion);
            }
        }
    }

    private void forget(String token) {
        Completion success = successes.remove(token);
        if (success != null) {
            byRun.remove(Json.text(success.json, "run_id", ""));
        }
    }
}
