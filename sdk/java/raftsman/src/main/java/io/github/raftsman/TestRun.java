package io.github.raftsman;

import java.util.Collections;
import java.util.List;

/**
 * The outcome of a job that a {@link JobTester} ran.
 *
 * @param <R> the result type
 */
public final class TestRun<R> {
    private final Result result;
    private final JobTester.Run<R> run;
    private final List<Checkpoint> checkpoints;
    private final List<JobLogLine> logs;
    private final List<byte[]> items;

    TestRun(Result result, JobTester.Run<R> run, List<JobLogLine> logs, List<byte[]> items) {
        this.result = result;
        this.run = run;
        this.checkpoints = Collections.unmodifiableList(run.checkpoints.list());
        this.logs = Collections.unmodifiableList(logs);
        this.items = Collections.unmodifiableList(items);
    }

    /**
     * Returns the report that the cluster would receive.
     *
     * @return the action, result bytes, error and retry delay
     */
    public Result result() {
        return result;
    }

    /**
     * Returns the decoded result of a successful execution.
     *
     * @return the value
     * @throws AssertionError if the execution did not succeed
     */
    public R value() {
        if (result.action() != Action.EXECUTE_SUCCESS) {
            throw new AssertionError("the job did not succeed: " + result);
        }
        return run.decoder.apply(result);
    }

    /**
     * Returns the lines that the job wrote to the job log.
     *
     * @return the lines in order
     */
    public List<JobLogLine> logs() {
        return logs;
    }

    /**
     * Returns the payloads of the items that the job emitted.
     *
     * @return the payloads in order
     */
    public List<byte[]> items() {
        return items;
    }

    /**
     * Returns the run's checkpoints at the end of this execution.
     *
     * @return the checkpoints, oldest first
     */
    public List<Checkpoint> checkpoints() {
        return checkpoints;
    }

    /**
     * Sends a signal, which the run can receive after {@link #resume}.
     *
     * @param name the signal's name
     * @param payload the payload, or null for none
     * @return this object
     */
    public TestRun<R> signal(String name, Object payload) {
        run.signal(name, payload);
        return this;
    }

    /**
     * Executes a parked or failed run again, with its checkpoints. Its wait ends at once, and a wait for a signal times
     * out unless that signal has been sent.
     *
     * @return the outcome of the new execution
     * @throws IllegalStateException if the run has succeeded or is at most once
     */
    public TestRun<R> resume() {
        return run.resume();
    }

    @Override
    public String toString() {
        return result.toString();
    }
}
