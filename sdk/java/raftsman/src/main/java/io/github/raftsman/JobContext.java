package io.github.raftsman;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;

/** The job data and execution state that a {@link JobRunner} receives. */
public interface JobContext {
    /**
     * Returns the job that the calling thread is executing. Threads that the job starts do not inherit it.
     *
     * @return the job, or null outside a job
     */
    static JobContext current() {
        return JobScope.current();
    }

    /**
     * Returns the task id, which is the submitter's name for the job.
     *
     * @return an id such as {@code ship-1}
     */
    String taskId();

    /**
     * Returns the job id.
     *
     * @return an id such as {@code 42.0}
     */
    String jobId();

    /**
     * Returns the run id. It is the same for every retry, which makes it a good idempotency key.
     *
     * @return an id such as {@code 42.0/3}
     */
    String runId();

    /**
     * Returns the node group whose TaskTrackers execute the job.
     *
     * @return the group's name
     */
    String nodeGroup();

    /**
     * Returns the job's kind, which selected the runner.
     *
     * @return a name such as {@code order.ship}
     */
    String kind();

    /**
     * Returns the payload exactly as it was submitted.
     *
     * @return the payload bytes, or an empty array if there is no payload
     */
    byte[] payload();

    /**
     * Returns the payload, decoded as UTF-8.
     *
     * @return the payload text, or an empty string if there is no payload
     */
    default String payloadText() {
        return new String(payload(), StandardCharsets.UTF_8);
    }

    /**
     * Returns the media type of the payload.
     *
     * @return the media type, or an empty string if none was set
     */
    String contentType();

    /**
     * Returns the job's parameters.
     *
     * @return an unmodifiable map
     */
    Map<String, String> params();

    /**
     * Returns one of the job's parameters.
     *
     * @param name the parameter's name
     * @return its value, or null if the job has no such parameter
     */
    default String param(String name) {
        return params().get(name);
    }

    /**
     * Returns the number of this attempt at the run. Both retries and reclaims increase it.
     *
     * @return 1 for the first attempt
     */
    int attempt();

    /**
     * Returns how many earlier attempts ended with a request for a retry.
     *
     * @return 0 or more
     */
    int retries();

    /**
     * Returns how many retries remain if this execution fails. With 0, a failure ends the run.
     *
     * @return the number, which is always present
     */
    default OptionalInt retriesLeft() {
        return OptionalInt.empty();
    }

    /**
     * Returns how many earlier attempts were reclaimed from a lost TaskTracker. Those attempts may have done part or
     * all of the work.
     *
     * @return 0 or more
     */
    int reclaims();

    /**
     * Returns the time at which the run was due. It is the same for every retry.
     *
     * @return the scheduled time, with millisecond precision
     */
    Instant plannedTime();

    /**
     * Returns this execution's fencing token, a number that increases with each execution. Pass it to the systems that
     * the job writes to, and have them reject tokens lower than the highest they have seen. A reclaimed execution that
     * is still running then cannot change anything.
     *
     * @return the execution id as a number
     */
    long fencingToken();

    /**
     * Returns the execution id as the job log and the command line show it.
     *
     * @return an id such as {@code 57.0}
     */
    String executionId();

    /**
     * Returns the time at which the run timeout stops this execution.
     *
     * @return the deadline, or null if the job has no timeout
     */
    Instant deadline();

    /**
     * Returns whether the execution should stop. That is the case when the job was cancelled or terminated, its timeout
     * expired, the TaskTracker's drain timeout expired, or the cluster has been unreachable for so long that the job
     * may be running elsewhere.
     *
     * <p>Code that never blocks should check this regularly. It stays true even if the thread's interrupt flag is
     * cleared. A job that has seen it true cannot succeed.
     *
     * @return true if the job's code should stop
     */
    boolean isCancelled();

    /**
     * Returns a human-readable reason why the execution should stop.
     *
     * @return the reason, or null if the execution is not cancelled
     */
    String cancelReason();

    /**
     * Returns whether the TaskTracker has begun to drain, because it is shutting down or an operator has drained it.
     * That does not stop the job. A long job can {@link #save} its cursor and {@link #snooze} for zero seconds, so that
     * another TaskTracker continues it.
     *
     * @return true if the TaskTracker takes no more jobs
     */
    default boolean isDraining() {
        return false;
    }

    /**
     * Reports the execution's progress for display. Frequent calls are cheap, because updates are coalesced and only
     * the latest is sent.
     *
     * @param done the number of completed units
     * @param total the total number of units, or 0 if unknown; negative numbers count as 0
     */
    void progress(long done, long total);

    /**
     * Like {@link #progress(long, long)}, with a short text about the current work. The next report replaces it.
     *
     * @param done the number of completed units
     * @param total the total number of units, or 0 if unknown
     * @param message the text, or null for none; it is cut to 256 bytes
     */
    default void progress(long done, long total, String message) {
        progress(done, total);
    }

    /**
     * Returns the logger that writes to the job log.
     *
     * @return this execution's logger
     */
    BizLogger bizLogger();

    /**
     * Returns the W3C {@code traceparent} that was submitted with the job.
     *
     * @return the header value, or null if there was none
     */
    String traceparent();

    /**
     * Returns the W3C {@code tracestate} that was submitted with the job.
     *
     * @return the header value, or null if there was none
     */
    String tracestate();

    /**
     * Returns the step that created the job.
     *
     * @return the step's name, or an empty string outside a workflow
     */
    default String step() {
        return "";
    }

    /**
     * Returns the job's index among the children of its step.
     *
     * @return 0 or more, and less than {@link #shardTotal}
     */
    default int shardIndex() {
        return Integer.parseInt(params().getOrDefault("shard.index", "0"));
    }

    /**
     * Returns the number of children of the job's step.
     *
     * @return 1 if the job is not part of a fan-out
     */
    default int shardTotal() {
        return Integer.parseInt(params().getOrDefault("shard.total", "1"));
    }

    /**
     * Returns the key of the item that the job processes.
     *
     * @return the key, or an empty string if there is none
     */
    default String itemKey() {
        return params().getOrDefault("item.key", "");
    }

    /**
     * Emits items, each of which becomes the payload of a child job. They take effect only if this execution succeeds.
     *
     * <p>Items are sent in batches during the iteration, and the last batch when the runner returns. If one cannot be
     * sent, the execution fails even if the runner catches the exception.
     *
     * @param items {@code String}, {@code byte[]} or {@link Item} values
     * @throws RaftsmanException if the cluster rejects the items, or the execution is stopped while it is unreachable
     */
    default void emit(Iterable<?> items) {
        emit(items.iterator());
    }

    /**
     * Emits the items of an iterator, such as that of a stream; see {@link #emit(Iterable)}.
     *
     * @param items {@code String}, {@code byte[]} or {@link Item} values
     */
    default void emit(Iterator<?> items) {
        throw new UnsupportedOperationException(getClass().getName() + " does not implement emit");
    }

    /**
     * Lists the outcomes of the children of all preceding steps.
     *
     * @return the inputs, ordered by step and index; pages are fetched during the iteration
     */
    default Iterable<Input> inputs() {
        return inputs("");
    }

    /**
     * Lists the outcomes of the children of one preceding step.
     *
     * @param step the step's name
     * @return the inputs in index order; pages are fetched during the iteration
     */
    default Iterable<Input> inputs(String step) {
        throw new UnsupportedOperationException(getClass().getName() + " does not implement inputs");
    }

    /**
     * Does some work and stores its value as a checkpoint. A later execution of the run gets the stored value and skips
     * the work. A crash between the work and the commit repeats the work; see {@link #checkpointKey}.
     *
     * <p>A value is converted like a result, and has at most 64 KiB. An invalid checkpoint call, such as one that
     * repeats a name, fails the run permanently even if the runner catches the exception.
     *
     * @param <T> the type of the value
     * @param <E> the exception that the work throws
     * @param name 1 to 128 bytes of printable text; unique within the run
     * @param type the type of the value
     * @param work the work, which must not wait, snooze or emit
     * @return the decoded stored value, even the first time
     * @throws E if the work fails; nothing is stored then
     * @throws JobStoppedError if a stop request has prevented or interrupted the work
     */
    default <T, E extends Exception> T once(String name, Class<T> type, Work<T, E> work) throws E {
        return once(name, TypeRef.of(type), work);
    }

    /**
     * Like {@link #once(String, Class, Work)}, for a generic type.
     *
     * @param <T> the type of the value
     * @param <E> the exception that the work throws
     * @param name the checkpoint's name
     * @param type the type of the value
     * @param work the work
     * @return the decoded stored value
     * @throws E if the work fails
     */
    default <T, E extends Exception> T once(String name, TypeRef<T> type, Work<T, E> work) throws E {
        throw new UnsupportedOperationException(getClass().getName() + " does not implement once");
    }

    /**
     * Like {@link #once(String, Class, Work)}, for work without a value.
     *
     * @param <E> the exception that the work throws
     * @param name the checkpoint's name
     * @param work the work
     * @throws E if the work fails
     */
    default <E extends Exception> void once(String name, VoidWork<E> work) throws E {
        once(name, Void.class, () -> {
            work.run();
            return null;
        });
    }

    /**
     * Replaces a cursor, and returns after the commit. After a stop request, it stores nothing and throws, except
     * inside {@link #cleanup}.
     *
     * @param name the checkpoint's name
     * @param value the value, which is converted like a result of its class
     * @throws JobStoppedError if the execution must stop
     */
    default void save(String name, Object value) {
        throw new UnsupportedOperationException(getClass().getName() + " does not implement save");
    }

    /**
     * Runs work in which this thread's calls of {@code once} and {@link #save} are allowed even after a stop request.
     * The interrupt flag is cleared meanwhile. The work must end within the grace period.
     *
     * @param <E> the exception that the work throws
     * @param work the cleanup
     * @throws E if the work fails
     */
    default <E extends Exception> void cleanup(VoidWork<E> work) throws E {
        throw new UnsupportedOperationException(getClass().getName() + " does not implement cleanup");
    }

    /**
     * Reads the cursor that this or an earlier execution of the run saved.
     *
     * @param <T> the type of the value
     * @param name the checkpoint's name
     * @param type the type of the value
     * @return the value, or an empty optional if none was saved
     */
    default <T> Optional<T> load(String name, Class<T> type) {
        return load(name, TypeRef.of(type));
    }

    /**
     * Like {@link #load(String, Class)}, for a generic type.
     *
     * @param <T> the type of the value
     * @param name the checkpoint's name
     * @param type the type of the value
     * @return the value, or an empty optional if none was saved
     */
    default <T> Optional<T> load(String name, TypeRef<T> type) {
        throw new UnsupportedOperationException(getClass().getName() + " does not implement load");
    }

    /**
     * Waits without using a slot or a retry. Unless the time has passed, this parks the run by throwing a {@link
     * JobParkedError}. The runner later starts again from its first line, and the call then returns.
     *
     * @param name the checkpoint's name
     * @param duration at most 366 days, counted from the first call; a negative duration counts as 0
     */
    default void waitFor(String name, Duration duration) {
        throw new UnsupportedOperationException(getClass().getName() + " does not implement waitFor");
    }

    /**
     * Like {@link #waitFor}, until a time on the cluster's clock.
     *
     * @param name the checkpoint's name
     * @param time the end of the wait; the first call decides
     */
    default void waitUntil(String name, Instant time) {
        throw new UnsupportedOperationException(getClass().getName() + " does not implement waitUntil");
    }

    /**
     * Receives the oldest unread signal of a name, or waits for one as in {@link #waitFor}. The payload is stored in a
     * checkpoint that is named after the signal.
     *
     * @param <T> the type of the payload
     * @param signal the signal's name
     * @param type the type of the payload, which is decoded like a result
     * @return the signal's payload
     * @throws SignalTimeoutException if no signal arrived within 366 days
     */
    default <T> T receive(String signal, Class<T> type) {
        return receive(signal, type, null);
    }

    /**
     * Like {@link #receive(String, Class)}, with a timeout.
     *
     * @param <T> the type of the payload
     * @param signal the signal's name
     * @param type the type of the payload, which is decoded like a result
     * @param timeout the longest wait, counted from the first call, or null for 366 days
     * @return the signal's payload
     * @throws SignalTimeoutException if no signal arrived in time
     */
    default <T> T receive(String signal, Class<T> type, Duration timeout) {
        return receive(signal, type, timeout, signal);
    }

    /**
     * Receives a signal into a checkpoint with another name, so that a loop can receive several.
     *
     * @param <T> the type of the payload
     * @param signal the signal's name
     * @param type the type of the payload, which is decoded like a result
     * @param timeout the longest wait, counted from the first call, or null for 366 days
     * @param name the checkpoint's name
     * @return the signal's payload
     * @throws SignalTimeoutException if no signal arrived in time
     */
    default <T> T receive(String signal, Class<T> type, Duration timeout, String name) {
        return receive(signal, TypeRef.of(type), timeout, name);
    }

    /**
     * Like {@link #receive(String, Class, Duration, String)}, for a generic type.
     *
     * @param <T> the type of the payload
     * @param signal the signal's name
     * @param type the type of the payload, which is decoded like a result
     * @param timeout the longest wait, counted from the first call, or null for 366 days
     * @param name the checkpoint's name
     * @return the signal's payload
     * @throws SignalTimeoutException if no signal arrived in time
     */
    default <T> T receive(String signal, TypeRef<T> type, Duration timeout, String name) {
        throw new UnsupportedOperationException(getClass().getName() + " does not implement receive");
    }

    /**
     * Like {@link #receive(String, Class)}, for the first of several signals. The others stay unread, and every later
     * execution gets the same one. The checkpoint's name is the sorted signal names, joined by {@code +}.
     *
     * @param <T> the type of the payloads
     * @param signals one or more different signal names
     * @param type the type of the payloads; use {@code byte[]} or {@code String} if they differ
     * @return the signal's name and payload
     * @throws SignalTimeoutException if no signal arrived within 366 days
     */
    default <T> ReceivedSignal<T> receiveAny(List<String> signals, Class<T> type) {
        return receiveAny(signals, type, null);
    }

    /**
     * Like {@link #receiveAny(List, Class)}, with a timeout.
     *
     * @param <T> the type of the payloads
     * @param signals one or more different signal names
     * @param type the type of the payloads
     * @param timeout the longest wait, counted from the first call, or null for 366 days
     * @return the signal's name and payload
     * @throws SignalTimeoutException if no signal arrived in time
     */
    default <T> ReceivedSignal<T> receiveAny(List<String> signals, Class<T> type, Duration timeout) {
        return receiveAny(signals, type, timeout, null);
    }

    /**
     * Like {@link #receiveAny(List, Class, Duration)}, with a name, so that a loop can receive several signals and a
     * deployment can change the list.
     *
     * @param <T> the type of the payloads
     * @param signals one or more different signal names
     * @param type the type of the payloads
     * @param timeout the longest wait, counted from the first call, or null for 366 days
     * @param name the checkpoint's name, or null for the default
     * @return the signal's name and payload
     * @throws SignalTimeoutException if no signal arrived in time
     */
    default <T> ReceivedSignal<T> receiveAny(List<String> signals, Class<T> type, Duration timeout, String name) {
        return receiveAny(signals, TypeRef.of(type), timeout, name);
    }

    /**
     * Like {@link #receiveAny(List, Class, Duration, String)}, for a generic type.
     *
     * @param <T> the type of the payloads
     * @param signals one or more different signal names
     * @param type the type of the payloads
     * @param timeout the longest wait, counted from the first call, or null for 366 days
     * @param name the checkpoint's name, or null for the default
     * @return the signal's name and payload
     * @throws SignalTimeoutException if no signal arrived in time
     */
    default <T> ReceivedSignal<T> receiveAny(List<String> signals, TypeRef<T> type, Duration timeout, String name) {
        throw new UnsupportedOperationException(getClass().getName() + " does not implement receiveAny");
    }

    /**
     * Parks the run without a checkpoint and without using a retry. The call always throws a {@link JobParkedError}.
     *
     * @param delay the time until the runner starts again; at most 366 days
     */
    default void snooze(Duration delay) {
        throw new UnsupportedOperationException(getClass().getName() + " does not implement snooze");
    }

    /**
     * Marks the run so that it gets no further execution, and returns after the commit. The run can no longer wait; see
     * {@link Job#atMostOnce}.
     */
    default void atMostOnce() {
        throw new UnsupportedOperationException(getClass().getName() + " does not implement atMostOnce");
    }

    /**
     * Returns an idempotency key for one part of the job. Unlike the run id, it stays the same in a manual retry that
     * keeps the checkpoints.
     *
     * @param name the checkpoint's name
     * @return the key
     */
    default String checkpointKey(String name) {
        throw new UnsupportedOperationException(getClass().getName() + " does not implement checkpointKey");
    }

    /**
     * A part of a job that has a value.
     *
     * @param <T> the type of the value
     * @param <E> the exception that the work throws
     */
    @FunctionalInterface
    interface Work<T, E extends Exception> {
        /**
         * Does the work.
         *
         * @return the value to store
         * @throws E if the work fails
         */
        T run() throws E;
    }

    /**
     * A part of a job that has no value.
     *
     * @param <E> the exception that the work throws
     */
    @FunctionalInterface
    interface VoidWork<E extends Exception> {
        /**
         * Does the work.
         *
         * @throws E if the work fails
         */
        void run() throws E;
    }
}
