package io.github.raftsman;

import java.util.Collections;
import java.util.List;
import java.util.function.Supplier;

/**
 * The outcome of a job that a {@link JobTester} ran.
 *
 * @param <R> the result type
 */
public final class TestRun<R> {
    private final Result result;
    private final Supplier<R> value;
    private final List<JobLogLine> logs;
    private final List<byte[]> items;

    TestRun(Result result, Supplier<R> value, List<JobLogLine> logs, List<byte[]> items) {
        this.result = result;
        this.value = value;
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
        return value.get();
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

    @Override
    public String toString() {
        return result.toString();
    }
}
